# Exits 0 if the master's files have been extracted into the run's directory.
# values: folder
[ -d "$folder" ] || { echo "$folder does not exist"; exit 1; }
