# Replaces manifests while they are in ASIDE, out of kubelet's sight. The replaced files are kept in KEPT.
# values: prefix aside kept [aborted] files...
#   prefix    the path of a replacement, up to its name
#   aborted   the run that this run aborts; it may not have come to replace every file
{% include "host/lib/run/act.sh" %}
{% include "host/lib/kubernetes/is_swapped.sh" %}
for file; do
    part=$aside/.$file.part
    rm -f "$part" # left by an interrupted attempt
    if is_swapped "$file"; then continue; fi
    refuse_unless_held "$aborted"
    # A second name keeps the file, so that ASIDE has a whole manifest at every moment.
    if [ -e "$aside/$file" ] && [ ! -e "$kept/$file" ]; then
        mkdir -p -m 700 "$kept" || exit 1
        ln "$aside/$file" "$kept/$file" || exit 1
        sync "$kept" "${kept%/*}" || exit 1
    fi
    cp -P -p "$prefix$file" "$part" || exit 1 # A symbolic link is restored as a link.
    sync "$part" || exit 1
    mv -f "$part" "$aside/$file" || exit 1
    sync "$aside" || exit 1
done
