# Reports a backup schedule's timers and files, and the results of its jobs. Changes nothing.
# values: files...
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/archiver_facts.sh" %}
{% include "host/lib/data/hung_mounts.sh" %}
if [ -d /run/systemd/system ]; then echo yes | fact systemd; fi
units_in_state() { # STATE PATH...: prints the names of the units among these files that are in that state.
    state=$1
    shift
    for path; do
        case $path in
        *.timer | *.service) if systemctl "is-$state" --quiet "${path##*/}"; then echo "${path##*/}"; fi ;;
        esac
    done 2>/dev/null
}
describe_uploader() ( # SCRIPT
    echo "unit orchestrator-upload-$(schedule_setting cluster "$1")"
    echo "installed $(stat -c %Y "$1")"
    for kind in last good pending older; do
        record=$(schedule_setting folder "$1")/.upload.$kind.$(schedule_setting uploader "$1")
        if [ -f "$record" ]; then echo "$kind $(head -n 1 "$record")"; fi
    done
)
uploaded_files() ( # SCRIPT: prints the metadata, secrets archives and WAL that its command has uploaded.
    ledger=$(schedule_setting folder "$1")/.upload.done.$(schedule_setting uploader "$1")
    # Until a changed script has run, the list may be that of another destination.
    [ -z "$(find "$1" -newer "$ledger" 2>/dev/null)" ] || exit 0
    grep -s -e '\.json$' -e '\.secrets\.tar\.age$' -e '^wal/' "$ledger"
)
describe_saver() ( # SCRIPT
    echo "unit orchestrator-secrets-$(schedule_setting cluster "$1")"
    echo "installed $(stat -c %Y "$1")"
    saver=$(schedule_setting saver "$1")
    cd "$(schedule_setting folder "$1")" || exit 0
    echo "last $(head -n 1 ".secrets.last.$saver")"
    read -r good_s newest <".secrets.good.$saver" || exit 0
    echo "good $good_s"
    if [ -s "$newest" ]; then echo "archive $newest"; fi
    # An older script keeps no such record, and may have replaced the one that did.
    if grep -qF .secrets.lacks "$1" && [ -e ".secrets.lacks.$saver" ]; then
        echo "examined yes"
        sed '/^$/d; s/^/lacks /' ".secrets.lacks.$saver"
    fi
)
saved_files() { # SCRIPT: prints the paths in the newest secrets archive.
    cat "$(schedule_setting state "$1")/secrets-$(schedule_setting cluster "$1").saved/files"
}
record() { # NAME: schedules before format 5 have one such file for all masters that share the directory.
    cat "$folder/$1.$taker" || cat "$folder/$1"
} 2>/dev/null
unmounted_paths() ( # RECORDED: prints the mount points that are to hold the directory, but are not mounted.
    directory=$(readlink -m "$folder")
    listed=$(findmnt --fstab --options nonoauto --noheadings --list --output TARGET)
    printf '%s\n' "$listed" "$1" | while read -r target; do
        case $target in /?*) ;; *) continue ;; esac
        case $directory/ in "$target"/*) ;; *) continue ;; esac
        cut -d ' ' -f 5 /proc/self/mountinfo | grep -qxF "$target" || echo "$target"
    done | sort -u
) 2>/dev/null
share_limit_s=10 # Unlike a restore, the status can wait for a slow share.
folder=
for path; do
    case ${path##*/} in backup-*.sh) [ -e "$path" ] || continue ;; *) continue ;; esac
    folder=$(schedule_setting folder "$path")
    taker=$(schedule_setting taker "$path")
    mount=$(sed -n 's/^# mount: //p' "$path")
    if ! responds "$share_limit_s" "$folder"; then
        echo "$folder does not respond" >&2
        exit 1
    fi
done
units_in_state active "$@" | fact active
units_in_state failed "$@" | fact failed
for path; do
    [ -e "$path" ] || continue
    fact "file:$path" <"$path"
    # Read the verification period from the installed scripts.
    case ${path##*/} in
    secrets-*.sh)
        describe_saver "$path" 2>/dev/null | fact saver
        saved_files "$path" 2>/dev/null | fact saved
        ;;
    upload-*.sh)
        describe_uploader "$path" | fact uploader
        uploaded_files "$path" | fact uploaded
        ;;
    verify-*.sh)
        period=$(grep -o "^every='[0-9]*'" "$path" | cut -d "'" -f 2)
        echo "$period $(stat -c %Y "$path")" | fact verify_since
        ;;
    esac
done
if [ -n "$folder" ]; then
    echo "$folder" | fact folder
    fact unmounted unmounted_paths "$mount"
    record .last | fact last
    record .good | fact good
    record .room | fact deleted_for_room
    record .verify.last | fact verify_last
    record .verify.good | fact verify_good
fi
archiver_facts "$@"
date +%s | fact clock
