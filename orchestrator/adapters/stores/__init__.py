"""Store backups and read snapshots: on the laptop, on a master, over SFTP or in an object store."""
