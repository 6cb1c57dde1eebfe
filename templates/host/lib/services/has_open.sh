has_open() { # PID FILE: succeeds if the process has FILE open. Compares device and inode: a container has other paths.
    for file in "/proc/$1/fd"/*; do
        if [ "$file" -ef "$2" ]; then return 0; fi
    done
    return 1
}
