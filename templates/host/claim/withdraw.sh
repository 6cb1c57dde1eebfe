# Ends a run that has stopped nothing, because its plan is stale. Deletes what it has copied to the host, and undoes
# take.sh: a run from which it has taken over gets its lock back, and can continue.
# values:
#   RUN/undone   has the run's own id, so that nobody resumes the run
directory=$STATE/$RUN
for file in "$directory"/*; do
    case ${file##*/} in
    attempt | plan.json | steps | claim* | undone*) ;;
    *) rm -rf "$file" || exit 1 ;;
    esac
done
echo "$RUN" >"$directory/undone.part" || exit 1
sync "$directory/undone.part" || exit 1
mv "$directory/undone.part" "$directory/undone" || exit 1

for marker in "$STATE"/*/undone; do
    if [ "$marker" = "$directory/undone" ] || ! grep -qxF "$RUN" "$marker"; then continue; fi
    if [ -e "$directory/undone.before" ]; then
        mv "$directory/undone.before" "$marker" || exit 1
    else
        rm -f "$marker" || exit 1
    fi
    sync "${marker%/*}"
done

if grep -qs "\"run\":\"$RUN\"" "$STATE/claim"; then
    rm -f "$STATE/alive"
    if [ -e "$directory/claim.before" ]; then
        mv "$directory/claim.before" "$STATE/claim" || exit 1
    else
        rm -f "$STATE/claim" || exit 1
    fi
fi
rm -f "$directory/claim"
sync "$directory" "$STATE"
