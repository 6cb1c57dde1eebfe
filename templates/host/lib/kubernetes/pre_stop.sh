# pre_stop_hook ID: prints the container's preStop hook as JSON. kubelet has stored it in an annotation, as a JSON string.
pre_stop_hook() {
    inspect_container "$1" | grep -aoE 'io\.kubernetes\.container\.preStopHandler": ?"([^"\\]|\\.)*"' | head -n 1 |
        sed -E 's/^[^{]*//; s/"$//; s/\\(["\\])/\1/g'
}
json_strings() { # Prints each string in the JSON on standard input on a line, with the escapes of `printf %b`.
    grep -aoE '"([^"\\]|\\.)*"' | sed 's/^"//; s/"$//; s/\\\\/\\0134/g; s/\\"/"/g; s/\\u003c/</g; s/\\u003e/>/g; s/\\u0026/\&/g'
}
exec_in_container() ( # ID: runs the command whose words are on standard input, as json_strings prints them.
    container=$1
    while IFS= read -r word; do set -- "$@" "$(printf %b "$word")"; done
    for runtime in $runtimes; do
        if [ "$runtime" = containerd ]; then
            ask_runtime containerd tasks exec --exec-id "stop-$container" "$@" && exit 0
        else
            ask_runtime "$runtime" exec "$@" && exit 0
        fi
    done
    exit 1
)
run_pre_stop() ( # ID TIMEOUT_S: fails if the container has a hook, and that has not succeeded.
    hook=$(pre_stop_hook "$1")
    runtime_timeout_s=$2
    case $hook in
    '') ;;
    '{"exec":'*) echo "${hook#*\[}" | json_strings | exec_in_container "$1" >/dev/null ;; # The output may have secrets.
    '{"sleep":'*) timeout "$2" sleep "$(echo "$hook" | tr -cd 0-9)" ;;
    *) exit 1 ;;
    esac
)
