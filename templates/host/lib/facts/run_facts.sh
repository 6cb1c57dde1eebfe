# data_changes STATE: prints `RUN STEP` for each step with which a run has replaced or deleted data or files.
data_changes() (
    cd "$1" 2>/dev/null || exit 0
    for step in */steps/api.proven */steps/commit.* */steps/release.unkeep* */steps/release.old-files; do
        if [ -d "$step" ]; then echo "${step%%/*} ${step##*/}"; fi
    done
)

# run_facts STATE: reports which run has locked the host (claim), which run keeps its units stopped (hold), the newest
# attempt of every run, and what the runs have changed.
run_facts() {
    [ -d "$1" ] || return 0
    if [ -e "$1/hold" ]; then fact hold <"$1/hold"; fi
    begin_fact attempts
    for folder in "$1"/*/; do
        folder=${folder%/}
        [ -e "$folder/attempt" ] || continue
        newest_attempt=
        read -r newest_attempt <"$folder/attempt"
        echo "${folder##*/} $newest_attempt" # RUN ATTEMPT
    done
    end_fact
    fact changes data_changes "$1"
    [ -e "$1/claim" ] || return 0
    fact claim <"$1/claim"
    # Report the seconds since the laptop's last heartbeat. If the heartbeat file is missing, that laptop has finished
    # and there is nobody to wait for.
    if beat=$(stat -c %Y "$1/alive" 2>/dev/null); then echo $(($(date +%s) - beat)); else echo ended; fi | fact silent_s
}
