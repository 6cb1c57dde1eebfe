# On a mount whose server is down, even a glob or a test of a name hangs, and no shell can put a time limit on those.
# responds SECONDS PATH: fails if PATH is on such a mount. `stat -f` asks the server, whereas `stat` may use a cache.
responds() {
    timeout -s KILL "$1" stat -f "$2" >/dev/null
    [ $? -le 1 ] # A missing path does not hang.
} 2>/dev/null

# hung_paths SECONDS PATH...: prints those of the paths, and of the network mounts below them, that do not respond.
hung_paths() (
    limit_s=$1
    shift
    for path; do
        printf '%s\n' "$path"
        below=${path%/}/ awk '{ gsub(/\\040/, " ", $2) }
            $3 ~ /^(nfs4?$|cifs|smb|ceph|fuse|lustre|9p)/ && index($2, ENVIRON["below"]) == 1 &&
                $2 !~ /\/(kubelet|containerd|containers|docker)\// { print $2 }' /proc/self/mounts
    done | while IFS= read -r path; do
        { responds "$limit_s" "$path" || printf '%s\n' "$path"; } &
    done
)

newline='
'
# paths_around HUNG PATH...: prints starting points for `find` that cover the paths, except for the lines of HUNG.
# Even with -xdev or -prune, `find` examines a mount point. So a directory above one is replaced by its entries.
paths_around() (
    hung=$1
    shift
    for path; do
        case $path in *[[:cntrl:]]* | *'*') continue ;; esac
        case $newline$hung$newline in
        *"$newline$path$newline"*) ;;
        *"$newline${path%/}/"*) paths_around "$hung" "${path%/}"/* "${path%/}"/.[!.]* ;;
        *) printf '%s\n' "$path" ;;
        esac
    done
)
