# Deletes the heartbeat file when this laptop has finished, so that the next laptop need not wait for it to expire. The
# file stays if another run has locked the host, because it then belongs to that run.
# values:
if grep -qs "\"run\":\"$RUN\"" "$STATE/claim"; then rm -f "$STATE/alive"; fi
