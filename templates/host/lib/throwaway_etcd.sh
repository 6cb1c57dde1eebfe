{% include "host/lib/is_trusted.sh" %}
{% include "host/lib/no_etcd_settings.sh" %}
# An etcd of this script's own, in a folder that only root can open. It has no network: its sockets are files there. However
# the script ends, that etcd ends, too, and the folder is deleted.
umask 077
etcd='' client='' # processes; etcd waits for its client, so that ends first
leave() {
    for process in $client $etcd; do kill "$process" && wait "$process"; done 2>/dev/null
    rm -rf "$folder"
}
open_folder() { # FOLDER: what is left there goes first
    folder=$1
    trap leave EXIT
    trap 'exit 1' HUP INT TERM
    rm -rf "$folder" && mkdir "$folder" && cd "$folder" || exit 1
}
serve() { # PROGRAM SECONDS OPTION...: starts it for at most that long, and waits until it serves; fails if it ends before
    may_run "$1" || exit 1
    exec 8<"$1" || exit 1
    limit=$2
    shift 2
    timeout -k 10 "$limit" /proc/self/fd/8 "$@" --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 \
        --listen-peer-urls unix://peer:0 >log 2>&1 &
    etcd=$!
    # It says so once it has applied what its log holds, and one entry of its own after that (etcd, server/embed/serve.go).
    until grep -q 'ready to serve client requests' log; do
        kill -0 "$etcd" 2>/dev/null || { tail -n 5 log; etcd=; return 1; }
        sleep 0.2
    done
}
