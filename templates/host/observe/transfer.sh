# Reports whether this master can take part in a direct transfer between masters. Also reports the SSH host key of each
# other master that it can reach. Changes nothing.
# values: peers...
#   peers   groups of NAME ADDRESS PORT TYPE, where TYPE is the type of the peer's host key
# Output lines:
#   has BINARY                            this binary is installed
#   keys LOGIN FILE                       a sender's temporary key can be added to this authorized_keys file
#   closed REASON                         no sender can log in here; `closed` is a tag, and REASON is for the operator
#   sees NAME ADDRESS PORT KEY_TYPE KEY   this peer is reachable, and has this host key
for program in zstd gzip ssh ssh-keygen ssh-keyscan; do
    if command -v "$program" >/dev/null; then echo "has $program"; fi
done

# Find the authorized_keys file that sshd would use for the current login (sshd_config(5)).
login=${SUDO_USER:-$(id -un)}
home=$(getent passwd "$login" | cut -d : -f 6)
sshd=$(PATH=$PATH:/usr/sbin:/sbin command -v sshd)
settings=$(${sshd:-false} -T -C "user=$login,host=localhost,addr=127.0.0.1" 2>/dev/null)
setting() { echo "$settings" | grep -i "^$1 " | cut -d ' ' -f 2-; } # OpenSSH 10.4 prints names in mixed case
file=$(setting authorizedkeysfile)
file=${file%% *} # the first of the listed files
# Replace %h with the home directory and %u with the login: text before, replacement, text after.
case $file in *%h*) file=${file%%%h*}$home${file#*%h} ;; esac
case $file in *%u*) file=${file%%%u*}$login${file#*%u} ;; esac
case $file in /*) ;; *) file=$home/$file ;; esac # A relative path starts at the home directory.
if [ -z "$settings" ]; then
    echo "closed its sshd's settings cannot be read"
elif [ "$(setting pubkeyauthentication)" != yes ] || [ "$(setting authorizedkeysfile)" = none ]; then
    echo "closed its sshd does not read authorized keys from files"
elif "$sshd" -V 2>&1 | grep -qE 'OpenSSH_([1-6]\.|7\.[0-6])'; then # The temporary key needs `expiry-time` (sshd(8)).
    echo "closed its sshd is older than 7.7, and does not support key expiry"
elif [ "$(setting forcecommand)" != none ]; then
    echo "closed its sshd has a ForceCommand"
else
    echo "keys $login $file"
fi

command -v ssh-keyscan >/dev/null || exit 0
scan_peer() { # NAME ADDRESS PORT TYPE: prints the host key, if the server is OpenSSH.
    ssh-keyscan -T 4 -p "$3" -t "$4" "$2" 2>&1 | {
        is_openssh=no
        while read -r first type key; do
            case "$first $type $key" in
            '# '*SSH-2.0-OpenSSH*) is_openssh=yes ;; # ssh-keyscan prints the server's banner as a comment.
            '#'* | *' ') ;; # a comment, or a line without a key
            *) if [ "$is_openssh" = yes ]; then echo "sees $1 $2 $3 $type $key"; fi ;;
            esac
        done
    }
}
while [ $# -ge 4 ]; do
    scan_peer "$1" "$2" "$3" "$4" &
    shift 4
done
wait
