# stale_containers STEP_DIRECTORY: prints the containers that are older than the first attempt to restart this worker. If
# an earlier step has restarted kubelet, the containers that have started since are not stale.
stale_containers() (
    step=$1
    fresh=${step%/steps/*}/kubelet.fresh # It names the step, unless that is api.kubelet.
    if [ -e "$fresh" ]; then
        name=$(cat "$fresh")
        step=${step%/*}/${name:-api.kubelet}
    fi
    containers_older_than "$(began_at "$step"/*/started | head -n 1)"
)
