# shellcheck shell=bash
# Lets a bucket of the same store stand in for the other site, whose steps are not run.
cairn admin bucket create demo --versioning
cairn admin bucket create demo-copy --versioning
echo hello | aws --endpoint-url "$S3" s3 cp - s3://demo/hello.txt
aws --endpoint-url "$S3" s3api put-bucket-replication --bucket demo \
    --replication-configuration '{"Role": "arn:aws:iam::000000000000:role/unused",
    "Rules": [{"ID": "copy", "Status": "Enabled", "Priority": 1, "Filter": {},
        "DeleteMarkerReplication": {"Status": "Enabled"},
        "ExistingObjectReplication": {"Status": "Enabled"},
        "Destination": {"Bucket": "arn:aws:s3:::demo-copy"}}]}'
