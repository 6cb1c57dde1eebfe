# Exits 0 if each of the backup schedule's files is as planned and its timers are active.
# values: files...
#   files   pairs of PATH and SHA256; a file with an empty SHA256 must not exist
while [ "$#" -gt 0 ]; do
    path=$1 sha256=$2
    if [ -z "$sha256" ]; then
        [ ! -e "$path" ] || { echo "$path exists"; exit 1; }
    elif [ ! -e "$path" ] || [ "$(sha256sum <"$path")" != "$sha256  -" ]; then
        echo "$path does not match the plan"
        exit 1
    else
        case $path in
        *.timer) systemctl is-active --quiet "${path##*/}" || { echo "${path##*/} is inactive"; exit 1; } ;;
        esac
    fi
    shift 2
done
