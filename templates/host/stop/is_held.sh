# Exits 0 if systemd refuses to start each of these units, because of the drop-in and the hold file that hold.sh wrote.
# values: state run folder units...
{% include "host/lib/services/unit_object.sh" %}
is_in_force() { # UNIT: succeeds if systemd has read the drop-in, and no later drop-in resets its condition.
    unit_object "$1" || return 0
    properties=$(busctl get-property $manager "$object" $manager.Unit LoadState Conditions 2>/dev/null)
    case $properties in
    *'"loaded"'*"\"ConditionPathExists\" false true \"$state/hold\""*) ;; # has ConditionPathExists=!STATE/hold
    *'"loaded"'*) return 1 ;; # loaded, but without that condition
    esac
}
[ "$(cat "$state/hold" 2>/dev/null)" = "$run" ] || { echo "the hold file is gone"; exit 1; }
for unit; do
    if [ ! -e "$folder/$unit.d/50-orchestrator-hold.conf" ] || ! is_in_force "$unit"; then
        echo "$unit is not held"
        exit 1
    fi
done
