#!/bin/sh
# Every application of the disk lab. Twice a second, it writes who it is to whichever disk it was given.
set -eu
RECORD_BYTES=128
RECORDS=32768

# A raw device has no end to append to, so each tenth of a second has its own record.
write_raw() {
    tenths=$((${now%.*}${now#*.} / 10))
    echo "$line" | dd of=/dev/data bs=$RECORD_BYTES seek=$((tenths % RECORDS)) conv=sync,notrunc status=none
}

trap 'exit 0' TERM
while true; do
    read -r now _ </proc/uptime
    line="$now $APP $NODE $POD_UID"
    if [ -b /dev/data ]; then
        write_raw
    else
        echo "$line" >>/data/log
    fi
    sleep 0.5
done
