describe_holder() { # CLAIM_FILE: prints the run and the laptop that have locked this host.
    text=$(sed -n 's/.*"run":"\([^"]*\)".*"laptop":"\([^"]*\)".*/run \1 of \2/p' "$1" 2>/dev/null)
    echo "held by: ${text:-nobody}"
}
