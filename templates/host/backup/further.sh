# Prints what to archive of PATHS, one on each line, and lists omitted files on standard error. Changes nothing.
# values: never paths...
{% include "host/lib/data/further_files.sh" %}
for path; do
    further_paths "$path"
done
