# shellcheck shell=bash
# Makes a backup before the page's mistakes, and one after them. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn
cairn admin config set backup.destination=/mnt/backup/cairn
cairn admin bucket create files
echo May | aws --endpoint-url "$S3" s3 cp - s3://files/reports/may.txt
echo June | aws --endpoint-url "$S3" s3 cp - s3://files/reports/june.txt
echo good | aws --endpoint-url "$S3" s3 cp - s3://files/plan.txt
cairn admin backup now --wait
POINT=$(cairn admin backup browse --json | jq -er .point)
export POINT
aws --endpoint-url "$S3" s3 rm s3://files/reports/may.txt
echo junk | aws --endpoint-url "$S3" s3 cp - s3://files/plan.txt
cairn admin backup now --wait
# Stores a file in a bucket with versioning, notes the time, and makes the mistakes that the rewind undoes.
cairn admin bucket create work --versioning
echo good | aws --endpoint-url "$S3" s3 cp - s3://work/reports/may.txt
BEFORE=$(date --iso-8601=seconds)
export BEFORE
# A rewind keeps the writes within the second that it names.
sleep 1
echo bad | aws --endpoint-url "$S3" s3 cp - s3://work/reports/may.txt
echo junk | aws --endpoint-url "$S3" s3 cp - s3://work/reports/junk.txt
