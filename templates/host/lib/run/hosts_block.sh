# Writes LINES into the hosts file HOSTS, between two marker lines that contain the run's id, and changes no other byte.
# If LINES is empty, removes that block.
#   RUN/hosts.before   the file before the run changed it
#   RUN/hosts.new      the new content while it is being assembled
#   RUN/hosts.whole    the new content during an in-place write, from which a half-written file is repaired
#   HOSTS.kr-RUN       a temporary copy with the new content, which is renamed to HOSTS; `.kr-` marks this tool's files
if real=$(readlink -f "$hosts"); then hosts=$real; fi # A rename onto a link would replace the link.
begin="# orchestrator $run begin"
end="# orchestrator $run end"
before=$STATE/$run/hosts.before new=$STATE/$run/hosts.new whole=$STATE/$run/hosts.whole part=$hosts.kr-$run
write_in_place() { cat "$whole" >"$hosts" && sync "$hosts" && rm -f "$whole"; }
# Writes the whole temporary copy. `cp -a` gives it the owner, mode and label of HOSTS.
write_part() { cp -a "$hosts" "$part" && cat "$new" >"$part" && sync "$part"; }
if [ -e "$whole" ]; then write_in_place || exit 1; fi
if [ ! -e "$before" ]; then
    cp -p "$hosts" "$before.part" || exit 1
    sync "$before.part" || exit 1
    mv "$before.part" "$before" || exit 1
fi

# Copy the file without our block. Lines after the begin marker are buffered, and dropped only at the end marker: if
# somebody has deleted that marker, the lines below must survive. Every write is checked, so a full disk loses no line.
in_block=no buffered=
{
    while IFS= read -r line || [ -n "$line" ]; do
        case $in_block,$line in # The word is `yes,LINE` inside our block, and `no,LINE` outside.
        *",$begin") # the begin marker, in either state
            printf %s "$buffered" || exit 1
            in_block=yes buffered=
            ;;
        *",$end") in_block=no buffered= ;; # the end marker, in either state
        # any other line inside the block
        yes,*) buffered="$buffered$line
" ;;
        *) printf '%s\n' "$line" || exit 1 ;; # any other line outside the block
        esac
    done <"$hosts"
    printf %s "$buffered" || exit 1
} >"$new"
if [ -n "$lines" ]; then
    printf '%s\n%s\n%s\n' "$begin" "$lines" "$end" >>"$new" || exit 1
# sha256sum sees final newlines but $(cat) drops them, so this tests whether the files differ only in those.
elif [ "$(sha256sum <"$before")" != "$(sha256sum <"$new")" ] && [ "$(cat "$before")" = "$(cat "$new")" ]; then
    cat "$before" >"$new" || exit 1 # Restore the original ending.
fi

write_part || { rm -f "$part"; exit 1; }
# In a container the file is a mount point: a rename onto it fails, but writing into it works.
if ! mv "$part" "$hosts" 2>/dev/null; then
    rm -f "$part"
    sync "$new" || exit 1
    mv "$new" "$whole" || exit 1
    sync "$STATE/$run" || exit 1
    write_in_place || exit 1
fi
sync "$hosts"
