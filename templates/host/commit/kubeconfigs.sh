# Corrects the kubeconfigs in FOLDER that have a lost master as their server. The old files are kept as in files.sh.
# values: folder heirs...
#   heirs   OLD=NEW, each the host of a URL
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/put_files.sh" %}
{% include "host/lib/kubernetes/literal.sh" %}
refuse_unless_held
placed=$STATE/$RUN/placed
script=
for heir; do
    script="$script s#\\(\\(^\\|server[\"' ]*:\\)[\"'[:blank:]]*https://\\)$(literal "${heir%%=*}"):#\\1$(literal "${heir#*=}"):#g;"
done
correct() { # PATH
    saved=$(saved_path "$1" "$RUN")
    part=$saved.part
    cp -a "$1" "$part" || return 1
    sed "$script" "$1" >"$part" || return 1
    if is_same "$1" "$part"; then
        rm -f "$part"
        return
    fi
    printf '%s\t%s\t%s\n' old "$(content_of "$part")" "$1" >>"$placed" || return 1
    sync "$placed" "$part" || return 1
    ln -f "$1" "$saved" || return 1
    mv -T "$part" "$1" && sync "${1%/*}"
}
for name in admin super-admin kubelet controller-manager scheduler; do
    path=$(readlink -f "$folder/$name.conf") || continue
    if [ -f "$path" ]; then correct "$path" || exit 1; fi
done
