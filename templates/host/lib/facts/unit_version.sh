{% include "host/lib/run/is_trusted.sh" %}
# unit_version UNIT NAME: prints the version of the program that the unit would start, if that program is called NAME.
# Any other program is a wrapper, which might ignore --version and start the service.
unit_version() (
    start=$(systemctl show --property=ExecStart -- "$1" 2>/dev/null) # ExecStart={ path=PROGRAM ; argv[]=...
    start=${start#*path=}
    started=${start%% ;*}
    [ "${started##*/}" = "$2" ] || exit 0
    is_trusted "$started" 2>/dev/null || exit 0
    [ "$(head -c 2 "$started")" != '#!' ] || exit 0
    timeout 5 "$started" --version 2>/dev/null </dev/null
)
