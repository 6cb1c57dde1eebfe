"""Store backups and read snapshots: on the operator's machine, on a master, over SFTP or in an object store."""
