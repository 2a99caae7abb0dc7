# shellcheck shell=bash
# Creates the place of the backup. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn
