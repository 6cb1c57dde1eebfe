# Starts kubelet on its installed files, on a master whose control plane runs without it.
# values: unit
case $(systemctl show --property=LoadState -- "$unit") in
*=loaded) systemctl restart --no-block "$unit" ;;
*) echo "$unit is not installed" ;;
esac
