# shellcheck shell=bash
# Causes some load.
cairn admin bucket create photos
head -c 1000000 /dev/urandom | aws --endpoint-url "$S3" s3 cp - s3://photos/big
