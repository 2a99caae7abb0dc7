# shellcheck shell=bash
# Creates the bucket of the examples, and the one that the page deletes.
cairn admin bucket create demo
echo first | aws --endpoint-url "$S3" s3 cp - s3://demo/report.txt
cairn admin bucket create drafts
echo old | aws --endpoint-url "$S3" s3 cp - s3://drafts/note.txt
