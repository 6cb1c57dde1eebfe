# Locks this host for the run, by creating the file STATE/claim. At most one run can hold the lock at a time.
# values: laptop [undone]
#   laptop   the name of the operator's machine, which others see in the lock file
#   undone   the id of the run that this run undoes; its lock is taken over, and it is kept from continuing
#   RUN/claim.before, RUN/undone.before   what this run has replaced, which withdraw.sh puts back
{% include "host/lib/run/forget.sh" %}
{% include "host/lib/run/holder.sh" %}
claim=$STATE/claim mine=$STATE/$RUN/claim
exit_as_taken() { describe_holder "$claim" >&2; exit 11; }

keep_copy() { # FILE: copies it to RUN/NAME.before.
    copy=$STATE/$RUN/${1##*/}.before
    cp "$1" "$copy.part" && sync "$copy.part" && mv "$copy.part" "$copy"
}

# fence_undone_run: raises the undone run's attempt number, so that its laptop can change nothing, and marks it as
# undone.
fence_undone_run() {
    other=$STATE/$undone
    newest=$(cat "$other/attempt" 2>/dev/null)
    if [ -e "$other/undone" ] && ! grep -qxF "$RUN" "$other/undone"; then keep_copy "$other/undone" || exit 1; fi
    # An attempt is NUMBER-NONCE; this writes the next number.
    echo "$((${newest%%-*} + 1))-undone" >"$other/attempt.part" || exit 1
    echo "$RUN" >"$other/undone.part" || exit 1
    sync "$other/attempt.part" "$other/undone.part" || exit 1
    # Publish `undone` first: a laptop that saw only the new number would just resume with a higher one.
    for name in undone attempt; do
        mv "$other/$name.part" "$other/$name" || exit 1
        sync "$other" || exit 1
    done
}

replace_claim=no
if [ -e "$claim" ]; then # Test this only once: another laptop could create the lock between two tests.
    grep -q -e "\"run\":\"$RUN\"" -e "\"run\":\"${undone:-$RUN}\"" "$claim" || exit_as_taken
    replace_claim=yes # It belongs to a previous attempt, or to the undone run.
    grep -q "\"run\":\"$RUN\"" "$claim" || keep_copy "$claim" || exit 1
fi
if [ -n "$undone" ] && [ -d "$STATE/$undone" ]; then
    fence_undone_run
    clean_up_relay "$STATE" "$undone" || exit 1
fi
sum=$(sha256sum <"$STATE/$RUN/plan.json")
printf '{"format":1,"run":"%s","attempt":"%s","laptop":"%s","plan_sha256":"%s","taken_at_utc":"%s"}\n' \
    "$RUN" "$ATTEMPT" "$laptop" "${sum%% *}" "$(date -u +%Y-%m-%dT%H:%M:%SZ)" >"$mine.part" || exit 1
sync "$mine.part" || exit 1
if [ "$replace_claim" = yes ]; then
    mv "$mine.part" "$claim"
else
    mv "$mine.part" "$mine"
    ln "$mine" "$claim" || exit_as_taken # Creating a hard link is exclusive, so only one of two laptops succeeds.
fi
: >>"$STATE/alive" # the heartbeat file, whose age shows whether the laptop is still working
touch "$STATE/alive"
sync "$STATE"
