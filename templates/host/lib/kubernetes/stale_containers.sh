# stale_containers STEP_DIRECTORY: prints the containers that are older than the first attempt to restart this worker. If
# the end of its hold was that restart, the containers that have started since are not stale.
stale_containers() (
    step=$1
    if [ -e "${step%/steps/*}/kubelet.fresh" ]; then step=${step%/*}/api.kubelet; fi
    containers_older_than "$(began_at "$step"/*/started | head -n 1)"
)
