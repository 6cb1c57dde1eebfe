# unit_object UNIT: sets `object` to the unit's D-Bus object path. Fails without systemd.
manager=org.freedesktop.systemd1
unit_object() {
    object=$(busctl call $manager /org/freedesktop/systemd1 $manager.Manager LoadUnit s "$1" 2>/dev/null) || return 1
    object=${object#*\"} # busctl prints `o "PATH"`; keep the text between the quotes.
    object=${object%\"*}
}
