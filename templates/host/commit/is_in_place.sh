# Exits 0 if these paths match their copies in FROM, the directory with the files of the backup archive.
# values: from [aside] [waiting] paths...
{% include "host/lib/data/put_files.sh" %}
code=0
for path; do
    is_same "$from$path" "$(destination "$path")" || { echo "$path does not match the archive"; code=1; }
done
exit $code
