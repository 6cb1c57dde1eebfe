# Exits 0 if this executable exists and can be run.
# values: program
case $program in
/*) [ -f "$program" ] && [ -x "$program" ] ;;
*) command -v -- "$program" >/dev/null ;;
esac
