# shellcheck shell=bash
# Creates the bucket that the page deletes.
cairn admin bucket create drafts
echo old | aws --endpoint-url "$S3" s3 cp - s3://drafts/note.txt
