# shellcheck shell=bash
# Stores a file, notes the time, and makes the mistakes of the page.
cairn admin bucket create files --versioning
echo good | aws --endpoint-url "$S3" s3 cp - s3://files/reports/may.txt
BEFORE=$(date --iso-8601=seconds)
export BEFORE
# A rewind keeps the writes within the second that it names.
sleep 1
echo bad | aws --endpoint-url "$S3" s3 cp - s3://files/reports/may.txt
echo junk | aws --endpoint-url "$S3" s3 cp - s3://files/reports/junk.txt
