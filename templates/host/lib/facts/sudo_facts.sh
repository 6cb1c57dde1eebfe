sudo_facts() { # Reports the user's sudo rules, if this shell runs under sudo. core/hosts/sudo_log.py reads them.
    [ -n "${SUDO_USER-}" ] || return 0
    begin_fact sudo_rules
    timeout 5 sudo -n -l -U "$SUDO_USER" </dev/null 2>/dev/null || echo unlisted
    end_fact
}
