# exit_if_fenced STATE RUN ATTEMPT: ends a script that writes, if a newer attempt or another run has the host. It takes
# no lock, because a step that holds it may be waiting for this very write.
exit_if_fenced() {
    [ "$(cat "$1/$2/attempt")" = "$3" ] || exit 1
    [ ! -e "$1/claim" ] || grep -q "\"run\":\"$2\"" "$1/claim" || exit 1
}
