# Extracts the master's files into the run's directory, with their owners, modes and labels.
# values: archive folder
rm -rf "$folder.part" "$folder" || exit 1
mkdir -m 700 "$folder.part" || exit 1
selinux_option=
if [ -e /sys/fs/selinux/enforce ]; then selinux_option=--selinux; fi
tar --extract --file="$archive" --directory="$folder.part" --preserve-permissions --same-owner $selinux_option || exit
sync || exit 1 # After a power cut, empty files under the final name would be installed.
mv "$folder.part" "$folder" && sync "$STATE/$RUN"
