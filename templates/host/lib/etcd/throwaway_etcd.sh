{% include "host/lib/run/is_trusted.sh" %}
{% include "host/lib/etcd/no_etcd_settings.sh" %}
# Runs a temporary etcd in a directory that only root can open. It has no network: its sockets are files in that
# directory. When the script exits, for whatever reason, that etcd is stopped and the directory is deleted.
umask 077
etcd_process='' api_process=''
clean_up() { # Stops the API server first, because etcd waits for its clients.
    for process in $api_process $etcd_process; do kill "$process" && wait "$process"; done 2>/dev/null
    rm -rf "$folder"
}
enter_work_directory() { # DIRECTORY: creates it afresh, enters it, and has it deleted at exit.
    folder=$1
    trap clean_up EXIT
    trap 'exit 1' HUP INT TERM
    rm -rf "$folder" || exit 1
    mkdir "$folder" || exit 1
    cd "$folder" || exit 1
}
launch_etcd() { # BINARY SECONDS OPTION...: starts etcd for at most SECONDS.
    may_run "$1" || exit 1
    exec 8<"$1" || exit 1
    limit=$2
    shift 2
    timeout -k 10 "$limit" /proc/self/fd/8 "$@" --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 \
        --listen-peer-urls unix://peer:0 >log 2>&1 &
    etcd_process=$!
}
etcd_is_running() { # Prints the end of etcd's log if it has exited.
    kill -0 "$etcd_process" 2>/dev/null || { tail -n 5 log; etcd_process=; return 1; }
}
start_etcd() { # BINARY SECONDS OPTION...: like launch_etcd, but waits until etcd serves. Fails if it exits.
    launch_etcd "$@"
    # etcd logs this line once it has applied its WAL and one new entry of its own (etcd, server/embed/serve.go).
    until grep -q 'ready to serve client requests' log; do
        etcd_is_running || return 1
        sleep 0.2
    done
}
