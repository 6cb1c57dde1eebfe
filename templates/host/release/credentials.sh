# Deletes the copies of the token, the keys and the settings that this run, or the run with the id UNDONE, has made.
# values: [undone]
folder=$STATE/${undone:-$RUN}/credentials
rm -rf "$folder" "$folder".*
