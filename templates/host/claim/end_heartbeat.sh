# Deletes the heartbeat of a finished attempt, so that the next laptop need not wait for it to expire. If another run has
# claimed the host, the heartbeat belongs to that run and stays.
# values:
if grep -qs "\"run\":\"$RUN\"" "$STATE/claim"; then rm -f "$STATE/alive"; fi
