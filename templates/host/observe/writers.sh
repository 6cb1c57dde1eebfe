# Reports which of these files an ordinary user could have written. Changes nothing.
# values: folder names...
{% include "host/lib/data/other_writer.sh" %}
cd "$folder" || exit 1
all_are_roots() ( # NAME...: decides the usual case with one process, because there may be thousands.
    for name; do
        case $name in */*) exit 1 ;; esac # is_only_roots examines the directories of its first file only.
        shift
        set -- "$@" "${PWD%/}/$name"
    done
    is_only_roots "$@"
)
if [ "$#" -gt 1 ] && all_are_roots "$@"; then exit 0; fi
for name; do passes_over "$name" "${PWD%/}/$name"; done
exit 0
