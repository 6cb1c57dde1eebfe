# keep_trying COMMAND...: repeats it for up to `seconds`. The API server may still be starting, and other masters may
# be changing the same objects. Prints only the last attempt's output.
keep_trying() {
    deadline=$(($(date +%s) + seconds))
    until output=$("$@" 2>&1); do
        if [ "$(date +%s)" -ge "$deadline" ]; then
            printf '%s\n' "$output"
            return 1
        fi
        sleep 2
    done
    printf '%s\n' "$output"
}
