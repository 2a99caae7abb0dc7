# Workload for the AWS CLI with SSE-S3, SSE-KMS and SSE-C: objects of one request and of parts, and their copies.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION
aws() { command aws --endpoint-url "$ENDPOINT" "$@"; }
copy() { aws s3 cp --recursive --only-show-errors "$@"; }

# check PREFIX FIELD VALUE [KEY_FILE]: compares the objects with the tree, and a field of their metadata with a value.
check() {
    copy "s3://$BUCKET/$1" "$1" ${4:+--sse-c --sse-c-key "fileb://$4"}
    diff -r tree "$1"
    for name in small large; do
        found=$(aws s3api head-object --bucket "$BUCKET" --key "$1/$name" --query "$2" --output text \
            ${4:+--sse-customer-algorithm AES256 --sse-customer-key "fileb://$4"})
        test "$found" = "$3"
    done
}

mkdir tree
head -c 20000000 /dev/urandom >tree/large
head -c 100 /dev/urandom >tree/small
: >tree/empty
head -c 32 /dev/urandom >first.key
head -c 32 /dev/urandom >second.key
aws s3 mb "s3://$BUCKET"

copy tree "s3://$BUCKET/s3" --sse
check s3 ServerSideEncryption AES256

copy tree "s3://$BUCKET/kms" --sse aws:kms
check kms ServerSideEncryption aws:kms
copy tree "s3://$BUCKET/unknown" --sse aws:kms --sse-kms-key-id unknown 2>refused && exit 1
grep -q KMS.NotFoundException refused

copy tree "s3://$BUCKET/customer" --sse-c --sse-c-key fileb://first.key
check customer SSECustomerAlgorithm AES256 first.key
copy "s3://$BUCKET/customer" without-key 2>refused && exit 1
grep -q InvalidRequest refused
copy "s3://$BUCKET/customer" wrong-key --sse-c --sse-c-key fileb://second.key 2>refused && exit 1
grep -q AccessDenied refused

copy "s3://$BUCKET/s3" "s3://$BUCKET/s3-to-kms" --sse aws:kms
check s3-to-kms ServerSideEncryption aws:kms
copy "s3://$BUCKET/customer" "s3://$BUCKET/new-key" --sse-c --sse-c-key fileb://second.key \
    --sse-c-copy-source --sse-c-copy-source-key fileb://first.key
check new-key SSECustomerAlgorithm AES256 second.key
aws s3 rb --force "s3://$BUCKET" >/dev/null
