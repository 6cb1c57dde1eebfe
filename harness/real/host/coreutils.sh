#!/bin/sh
# `coreutils.sh uutils|gnu` chooses the coreutils that PATH finds. As on Ubuntu 26.04, cp, mv and rm are always GNU's.
set -eu
UUTILS=/usr/lib/cargo/bin/coreutils

find /usr/local/bin -lname "$UUTILS/*" -delete
if [ "$1" = uutils ]; then
    ln -s "$UUTILS"/* /usr/local/bin
    /usr/bin/rm /usr/local/bin/cp /usr/local/bin/mv /usr/local/bin/rm
fi
