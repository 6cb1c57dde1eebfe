# Reports what a member's database demands of etcd and the API server. etcd need not run. Changes nothing.
# values: prefix members...
#   prefix    the API server's --etcd-prefix, with a slash at its end
#   members   `member` directories; the first that has a database is read
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/has_database_header.sh" %}
for member; do
    database=$member/snap/db
    if [ -e "$database" ]; then break; fi
done
if [ ! -e "$database" ]; then
    fact no_data echo yes
    exit 0
fi
has_database_header "$database" || exit 1

number() { # OFFSET BYTES. orchestrator/etcd/bbolt.py describes the layout.
    od -An -tu"$2" -j "$1" -N "$2" "$database" | tr -d ' '
}
print_page() { # ID
    overflow=$(number $(($1 * page_size + 12)) 4)
    tail -c +$(($1 * page_size + 1)) "$database" | head -c $(((overflow + 1) * page_size))
}
# The bucket with the version is small, so it is stored inside the list of buckets. A search of the whole file
# would also find former versions, in free pages.
print_bucket_list() {
    root=$(number $((meta + 32)) 8)
    offset=$((root * page_size))
    if [ "$(number $((offset + 8)) 2)" = 2 ]; then # a leaf
        print_page "$root"
        return
    fi
    child=$(number $((offset + 10)) 2)
    while [ "$child" -gt 0 ] && [ "$child" -le 64 ]; do
        print_page "$(number $((offset + 16 * child + 8)) 8)"
        child=$((child - 1))
    done
}
# Prints `stored DIRECTORY k8s[:enc:PROVIDER:VERSION:KEY]` for objects, and `served VERSION` for the API servers' mirror
# pods. Former revisions count too. Without the bytes above 127, each number between a key and its value is one byte.
print_objects() {
    directory=$(printf %s "$prefix" | sed 's/[^A-Za-z0-9/_-]/./g')
    numbers=$(printf '\020.\030. .[*].')
    { timeout 40 tr -d '\200-\377' <"$database" && printf '\000end of the database'; } | tr '\n\000' ' \n' |
        grep -aoE -e "${directory}[!-~]+${numbers}k8s(\$|:enc:[a-z]+:v[0-9]:[ -9;-~]+)" \
            -e 'kube-apiserver[a-z0-9-]*:v[0-9]+\.[0-9]+\.[0-9]+' -e '^end of the database$' |
        sed -nE -e '/^end of/p' \
            -e '/^kube-apiserver/{G;s|^[^:]*:v([0-9.]+)\n.*/pods/kube-system/kube-apiserver-.*|served \1|p;d;}' \
            -e h -e "s|^$directory([^/]+/([!-.0-~]+/)?)[!-~]*$numbers(k8s.*)|stored \\1 \\3|p" | sort -u
}

page_size=$(number 24 4)
meta=0 # The meta page with the higher transaction number is current.
if [ "$(number $((page_size + 64)) 8)" -gt "$(number 64 8)" ]; then meta=$page_size; fi
pages=$(number $((meta + 56)) 8)
fact stored_bytes echo $((pages * page_size))
print_bucket_list | tr -c 'A-Za-z0-9.' '\n' | grep -oE 'clusterVersion[0-9]+\.[0-9]+' | fact stored_versions
fact stored_objects print_objects
