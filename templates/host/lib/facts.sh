# A fact is a named value between two lines that start with a random mark, which no existing text can contain.
export LC_ALL=C
read -r mark </proc/sys/kernel/random/uuid
begin_fact() { # NAME: all output until the next begin_fact or end_fact is the value of NAME.
    printf '\n%s %s\n' "$mark" "$1"
}
end_fact() { printf '\n%s\n' "$mark"; }
fact() { # NAME: standard input is the value of NAME.
    begin_fact "$1"
    cat
    end_fact
}
