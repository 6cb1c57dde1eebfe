{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/run/is_trusted.sh" %}
{% include "host/lib/facts/run_facts.sh" %}
# host_facts UNIT...: reports the facts that do not depend on how etcd runs. These include facts about STATE, this
# tool's directory on the host, and HOSTS, the hosts file.
host_facts() {
    begin_fact clock_first && date +%s.%N
    begin_fact missing_tools
    for tool in base64 cat cp curl date df docker du find flock getent grep head mv openssl setsid \
        sha256sum sleep stat sync systemctl systemd-run tail timeout touch truncate; do
        command -v "$tool" >/dev/null || echo "$tool"
    done
    begin_fact kubectl && command -v kubectl
    begin_fact systemd
    if [ -d /run/systemd/system ]; then echo yes; fi
    begin_fact kill_user_processes
    grep -hs '^KillUserProcesses=' /etc/systemd/logind.conf /etc/systemd/logind.conf.d/*.conf /etc/elogind/logind.conf
    begin_fact hostname && read -r name </proc/sys/kernel/hostname && echo "$name"
    # Print only local addresses: with IPVS each Service has six lines here, and the Main table repeats the Local table.
    # The sed script deletes the Main table, and prints each `32 host LOCAL` line with the address on the line before
    # it.
    begin_fact fib_trie && sed -n '/^Main:/,/^[A-Z]/d; s/^ */ /; /32 host LOCAL/{x;p;x;p;}; h' /proc/net/fib_trie 2>/dev/null
    begin_fact if_inet6 && cat /proc/net/if_inet6 2>/dev/null
    # Print only default routes and routes without a gateway: there may be one more route for each Node.
    begin_fact routes && grep -E '^Iface|^([^[:space:]]+[[:space:]]+){1,2}00000000' /proc/net/route 2>/dev/null
    units=$(systemctl show --property=Id,LoadState,ActiveState,FragmentPath -- "$@" 2>/dev/null)
    begin_fact units && echo "$units"
    begin_fact units_sha256
    echo "$units" | while IFS= read -r line; do
        case $line in FragmentPath=/*) cat "${line#FragmentPath=}" 2>/dev/null ;; esac
    done | sha256sum
    end_fact
    if [ -e /sys/fs/selinux/enforce ]; then fact selinux_enforces </sys/fs/selinux/enforce; fi
    nearest=$state # STATE, or its closest ancestor that exists
    while [ ! -d "$nearest" ]; do
        nearest=${nearest%/*}
        nearest=${nearest:-/}
    done
    begin_fact state_disk
    disk=$(df -P -k "$nearest") && echo "$disk"
    begin_fact state_filesystem && stat -f -c %T "$nearest" 2>/dev/null
    begin_fact open_to_state && untrusted_directories "$state"
    begin_fact state_options
    while read -r _ mount_point _ options _; do
        # The last word of df's output is the mount point.
        if [ "$mount_point" = "${disk##* }" ]; then echo "$options"; fi
    done </proc/self/mounts
    end_fact
    if [ -e "$hosts" ]; then fact hosts <"$hosts"; fi
    # Print each listening (state 0A) port, converted from hex.
    begin_fact listens
    grep -hE '^ *[0-9]+: [0-9A-F]+:[0-9A-F]+ [0-9A-F]+:[0-9A-F]+ 0A ' /proc/net/tcp /proc/net/tcp6 2>/dev/null |
        while read -r _ local _; do echo "$((0x${local##*:}))"; done | sort -un
    end_fact
    run_facts "$state"
    # Print the revision to which each saved plan bumps etcd. A plan is one line of JSON with sorted keys. Its embedded
    # scripts cannot match, because their quotes are escaped.
    begin_fact bumped_to && grep -ohs '"bump":{[^}]*}' "$state"/*/plan.json | sed 's/.*"revision":\([0-9]*\).*/\1/'
    begin_fact clock_last && date +%s.%N
    end_fact
}
# peer_names: resolves the host names in the URLs on standard input. Token issuers are skipped: they are not hosts, and a
# failing lookup would only cost time.
peer_names() {
    begin_fact names
    grep -v -e --service-account-issuer -e --oidc- | grep -o 'https\{0,1\}://[^:/", ]*' |
        while read -r url; do echo "${url#*//}"; done | sort -u | # the host name without the scheme
        { # Resolve in parallel: if no name server responds, each lookup runs into its timeout.
            while read -r name; do
                timeout 5 getent ahosts "$name" 2>/dev/null | while read -r address _; do echo "$name $address"; done | sort -u &
            done
            wait
        }
    end_fact
}
