# Reports the filesystem that holds, or is to hold, the backup directory FOLDER, and the sizes of the cluster's backups
# there. Changes nothing.
# values: folder cluster
{% include "host/lib/facts/facts.sh" %}
stat -L -c %s "$folder/$cluster"-????????t??????z.db* 2>/dev/null | fact backups
while [ ! -d "$folder" ]; do folder=$(dirname "$folder"); done
line=$(df -P -k "$folder" | tail -n 1)
echo "${line%% *}" | fact device
echo "$line" | grep -oE '( +[0-9]+){3} +[0-9]+%' | sed 's/[0-9]*%$//' | fact sizes # total, used and free KiB
