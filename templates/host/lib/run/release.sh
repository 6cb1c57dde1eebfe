# Releases this run's lock, so that another run can use the host.
if grep -q "\"run\":\"$RUN\"" "$STATE/claim" 2>/dev/null; then
    rm -f "$STATE"/*/first.db "$STATE"/*/first.db.part # from start/services.sh, in this run or in one that it undoes
    mv "$STATE/claim" "$STATE/$RUN/claim.released" || exit 1
fi
# Clean up even if an interrupted attempt has already released the lock.
rm -f "$STATE/$RUN/claim" "$STATE/$RUN/reserve"
[ -e "$STATE/claim" ] || rm -f "$STATE/alive" # If another run has the lock, the heartbeat belongs to that run.
sync "$STATE"
