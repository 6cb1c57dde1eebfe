{% include "host/lib/services/unit_object.sh" %}
# service_properties UNIT: prints each property on a line, as systemd has parsed it. Reading the unit files would mean
# handling quotes, drop-ins and specifiers ourselves, and `systemctl show` joins a command's words with spaces.
service_properties() {
    unit_object "$1" || return 0
    busctl get-property $manager "$object" $manager.Service \
        ExecStart Environment EnvironmentFiles User WorkingDirectory RootDirectory 2>/dev/null
}
environment_files() { # Prints the environment files in `properties`, in the order in which systemd reads them.
    echo "$properties" | while read -r line; do
        # PATH (ignore_errors=...)
        case $line in EnvironmentFile*=*) line=${line#EnvironmentFile*=} ;; *) continue ;; esac
        IFS= # PATH may be a pattern, which must be expanded but not split at blanks.
        for file in ${line% (ignore_errors=*}; do
            if [ -f "$file" ]; then echo "$file"; fi
        done
    done
}
# unit_facts NAME UNIT: reports the unit, if it exists. Sets `properties`, and `unit_settings` to the text of all its settings.
unit_facts() {
    unit_settings=
    properties=$(systemctl show --property=LoadState,User,EnvironmentFiles -- "$2" 2>/dev/null)
    case $properties in *LoadState=loaded*) ;; *) return 0 ;; esac
    unit_settings=$(service_properties "$2")
    echo "$unit_settings" | fact "$1_unit"
    file_number=0
    environment_files | while IFS= read -r file; do
        file_number=$((file_number + 1))
        fact "$1_environment_${file_number}" <"$file"
    done
    unit_settings=$(
        printf '%s\n' "$unit_settings"
        environment_files | while IFS= read -r file; do printf '%s\n' "$(cat "$file")"; done
    )
}
# etcd_unit_facts: reports etcd's unit. Also sets `config` to the path of etcd's configuration file, whose content is
# not in `unit_settings`.
etcd_unit_facts() {
    unit_facts etcd "$etcd_unit"
    [ -n "$unit_settings" ] || return 0
    config=$(echo "$unit_settings" | grep -v '^[[:space:]]*[#;]' |
        grep -ohE 'config-file("? "|[= ])/[^" ]*|ETCD_CONFIG_FILE="?/[^" ]*' | head -n 1)
    config=${config#"${config%%/*}"} # Drop everything before the path.
    if [ -f "$config" ]; then
        echo "$config" | fact config_path
        fact config <"$config"
    fi
    program=$(echo "$unit_settings" | sed -n '1s/^[^"]*"\([^"]*\)".*/\1/p') # the first quoted word of ExecStart
    if [ "$(head -c 2 "$program" 2>/dev/null)" = '#!' ]; then head -c 10000 "$program" | fact script; fi
    owner_fact "$(echo "$properties" | sed -n 's/^User=//p')"
}
owner_fact() { # USER
    id=$(id -u "$1" 2>/dev/null) && echo "$id:$(id -g "$1")" | fact owner
}
