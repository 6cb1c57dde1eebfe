# Prints facts, which are the named values that a script reports to the laptop. A fact's value stands between a line
# `MARK NAME` and the next line that starts with MARK. MARK is random, so no existing text can contain it.
export LC_ALL=C
read -r mark </proc/sys/kernel/random/uuid
begin_fact() { # NAME: all output until the next begin_fact or end_fact is the value of NAME.
    printf '\n%s %s\n' "$mark" "$1"
}
end_fact() { printf '\n%s\n' "$mark"; }
fact() { # NAME [COMMAND...]: the value of NAME is the output of COMMAND, or else standard input, which costs processes.
    begin_fact "$1"
    shift
    if [ "$#" = 0 ]; then cat; else "$@"; fi
    end_fact
}
