# Reports which of these files an ordinary user could have written. Changes nothing.
# values: folder names...
{% include "host/lib/data/other_writer.sh" %}
cd "$folder" || exit 1
for name; do passes_over "$name" "${PWD%/}/$name"; done
exit 0
