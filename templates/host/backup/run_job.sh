# Runs one job of a backup schedule, as its timer would, and fails if the job does. The job belongs to systemd, so it
# goes on if the connection ends.
# values: unit
systemctl start "$unit"
