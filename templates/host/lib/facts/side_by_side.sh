# side_by_side FIRST SECOND [ARGUMENT...]: runs two functions at once, each in a subshell and with these arguments, so
# that their waits do not add up. The facts of SECOND stay in a pipe until FIRST has printed its own. If either function
# is cut short, the script fails, because a missing fact would be misread. Needs facts.sh.
side_by_side() {
    first_function=$1 second_function=$2
    shift 2
    { "$second_function" "$@"; echo "end of $mark"; } | {
        "$first_function" "$@" </dev/null
        second_facts=$(cat)
        printf '%s\n' "$second_facts"
        case $second_facts in *"end of $mark") ;; *) exit 1 ;; esac
    } || exit 1
}
