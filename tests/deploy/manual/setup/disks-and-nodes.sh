# shellcheck shell=bash
# Creates the disk that is added. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/disk5/cairn
