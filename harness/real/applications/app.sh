#!/bin/sh
# Every application of the real lab. The pod's environment sets APP, VERSION and POD_UID, and may set:
#   FLUSH_S    the seconds that it needs to stop
#   DONE_WHEN  a file: a Job works until that exists
set -eu

# All hosts share one kernel, so its uptime orders their logs.
read -r started _ </proc/uptime

log() { # EVENT
    read -r now _ </proc/uptime
    echo "$APP $VERSION $POD_UID $started $now $1" >>/lab/log
}

stop() {
    log stopping
    sleep "${FLUSH_S:-0}"
    log flushed
    if [ -n "${DONE_WHEN:-}" ]; then
        exit 1 # or an interrupted Job would count as complete
    fi
    exit 0
}

# A version migrates older files, and cannot read newer ones.
open_files() {
    if [ -e /data/version ] && [ "$(cat /data/version)" -gt "$VERSION" ]; then
        log crashed
        echo "the files are from a newer version" >&2
        exit 1
    fi
    echo "$VERSION" >/data/version
}

trap stop TERM
log started
if [ -d /data ]; then
    open_files
fi
until [ -e "${DONE_WHEN:-}" ]; do
    log working
    sleep 1
done
log finished
