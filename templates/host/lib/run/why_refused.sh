{% include "host/lib/run/is_trusted.sh" %}
# why_refused BINARY: prints `REASON; REMEDY` if BINARY exists but is not trusted, and otherwise fails. The usual cause is
# that tar has kept the owner that the file has in its release archive.
why_refused() (
    binary=$1
    [ -x "$binary" ] || exit 1
    case $binary in /proc/*/root/*)
        if [ "${binary%%/root/*}/root/." -ef / ]; then binary=/${binary#*/root/}; fi ;; # not a container
    esac
    if parts=$(untrusted_parts "$binary" 2>/dev/null); then exit 1; fi
    words=$(printf '%s\n' "$parts" | shell_words)
    case $parts in
    /proc/*)
        echo "others than root can change /${binary#*/root/} in etcd's container, so root does not run it; install ${binary##*/} on the host"
        exit 0
        ;;
    /home/*) # A home directory must keep its owner.
        repair="install -m 755 $(readlink -f "$binary" | shell_words) /usr/local/bin/" ;;
    *) repair="chown -h root $words && chmod go-w $words" ;;
    esac
    printf '%s\n' "others than root can change $words, so root does not run $binary; if you trust it, run there as root: \`$repair\`"
)
shell_words() { # Joins the lines of standard input, and quotes those with unusual characters.
    sed "/[^A-Za-z0-9_./+-]/ { s/'/'\\\\''/g; s/.*/'&'/; }" | tr '\n' ' ' | sed 's/ $//'
}
