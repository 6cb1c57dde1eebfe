# Exits 0 if these paths match the archive.
# values: from paths...
{% include "host/lib/put_files.sh" %}
code=0
for path; do
    is_same "$from$path" "$path" || { echo "$path is not as in the archive"; code=1; }
done
exit $code
