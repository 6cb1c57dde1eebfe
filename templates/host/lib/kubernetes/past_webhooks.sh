# Lets a new master's writes pass the webhooks that it cannot call yet; see core/plans/join/webhook_pass.py. Needs
# kubectl.sh and these variables:
#   webhooks   a line CONFIGURATION NAME CLOSING for each webhook; empty if none is in the way
#   opening    the JSON fields of the patch that opens a webhook, as CLOSING has those of the patch that takes it back
webhook_patch() { printf '{"webhooks":[{"name":"%s",%s}]}' "$1" "$2"; } # NAME FIELDS
patch_webhook() { own_kubectl patch "$1" --patch "$(webhook_patch "$2" "$3")"; } # CONFIGURATION NAME FIELDS

open_webhooks() { # Sets `reverted` to a webhook that was open, and had to be opened again.
    while read -r configuration webhook _; do
        result=$(patch_webhook "$configuration" "$webhook" "${opening-}" 2>&1) || continue
        case $result in *'(no change)'*) continue ;; esac
        case $opened in *" $configuration/$webhook "*) reverted=$webhook ;; esac
        opened="$opened $configuration/$webhook "
    done <<END
$webhooks
END
}
is_deleted() { # CONFIGURATION NAME
    listed=$(own_kubectl get "$1" --ignore-not-found --output 'jsonpath={.webhooks[*].name}') || return 1
    case " $listed " in *" $2 "*) return 1 ;; esac
}
try_closing() {
    is_closed=true
    while read -r configuration webhook closing; do
        if patch_webhook "$configuration" "$webhook" "$closing" >/dev/null; then continue; fi
        if is_deleted "$configuration" "$webhook"; then continue; fi
        is_closed=false
        echo "the webhook $webhook may still let writes pass unchecked; \`resume\` restores it, and so does this on $(uname -n):"
        echo "kubectl --kubeconfig $kubeconfig --server $server patch $configuration --patch '$(webhook_patch "$webhook" "$closing")'"
    done <<END
$webhooks
END
    "$is_closed"
}
close_webhooks() {
    [ -e "$kubeconfig" ] || return 0 # `kubeadm join` has failed early, so nothing was opened.
    last_try_s=$(($(date +%s) + 30))
    until error_message=$(try_closing 2>&1); do
        if [ "$(date +%s)" -ge "$last_try_s" ]; then
            printf '%s\n' "$error_message"
            return 1
        fi
        sleep 2
    done
}

# past_webhooks COMMAND...: the webhooks are open only while it runs, however it ends. They are opened again and again,
# because the API server may still be starting, and a controller or another master may take the change back.
past_webhooks() {
    if [ -z "$webhooks" ]; then
        "$@"
        return
    fi
    opened=
    reverted=
    worker=
    trap 'kill $worker 2>/dev/null; close_webhooks; exit 1' HUP INT TERM
    open_webhooks
    "$@" &
    worker=$!
    while sleep 1 && kill -0 "$worker" 2>/dev/null; do open_webhooks; done
    wait "$worker"
    status=$?
    close_webhooks || return 1
    if [ "$status" -ne 0 ] && [ -n "$reverted" ]; then
        echo "something keeps reverting the webhook $reverted: stop that controller, and \`resume\`"
    fi
    return "$status"
}
