# Exits 0 if the file has this sha256 and has been flushed to disk.
# values: path sha256
{% include "host/lib/data/same_file.sh" %}
