# The end of `prepare HOST` in a runbook. At this point the files are in the current directory on the host.
printf '%s\n' "$1 $state $run" >host
chmod 700 step check
. ./functions.sh
[ "$(sha256 <../plan.json)" = "$plan" ] || { echo "plan.json is damaged: copy the runbook again"; return 1; }
# Register the first attempt at this run. `fenced N-byhand` means that a later manual attempt exists, which is fine.
result=$(settle "$state" "$run" 1-byhand 60 | tail -n 1)
case $result in
settled | 'fenced '*-byhand) echo "$1 is ready" ;;
*) echo "$1 is NOT ready: this plan was already used ($result)"; return 1 ;;
esac
