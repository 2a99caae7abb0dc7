# shellcheck shell=bash
# Makes a backup of one object. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn
cairn admin config set backup.destination=/mnt/backup/cairn
cairn admin bucket create files
head -c 3M /dev/urandom | aws --endpoint-url "$S3" s3 cp - s3://files/report
cairn admin backup now --wait
