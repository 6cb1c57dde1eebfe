# Prints `yes` or `no`: whether the kube-system namespace in a member's database file has this UID. Prints nothing if
# the namespace is missing.
# values: database uid
# -z splits the input at zero bytes. Without it, grep would hold a long run of empty pages in memory as one line.
contains() {
    grep -qzaF -e "$1" "$database"
}
contains /namespaces/kube-system || exit 0
contains "$uid"
case $? in 0) echo yes ;; 1) echo no ;; esac
