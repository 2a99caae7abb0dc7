# shellcheck shell=bash
# Creates the bucket that gets a quota, and the object whose requests are counted.
cairn admin bucket create photos
echo hello | aws --endpoint-url "$S3" s3 cp - s3://photos/raw/hello.txt
