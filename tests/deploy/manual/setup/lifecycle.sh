# shellcheck shell=bash
# Creates the bucket of the examples.
cairn admin bucket create demo
echo hello | aws --endpoint-url "$S3" s3 cp - s3://demo/logs/first
