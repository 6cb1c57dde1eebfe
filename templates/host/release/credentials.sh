# Deletes the copies of the token and the keys that this run, or the run with the id UNDONE, has made.
# values: [undone]
folder=$STATE/${undone:-$RUN}/credentials
rm -rf "$folder" "$folder".tar*
