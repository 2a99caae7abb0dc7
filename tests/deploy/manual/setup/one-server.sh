# shellcheck shell=bash
# Creates the place of the backup, and the disk that is added. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn /mnt/disk5/cairn
