# shellcheck shell=bash
# Gives the server a place for backups. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn
cairn admin config set backup.destination=/mnt/backup/cairn
