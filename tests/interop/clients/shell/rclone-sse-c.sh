# Workload for rclone with SSE-C, which its SDK sends only over HTTPS.
# shellcheck shell=bash
set -euo pipefail
export RCLONE_CONFIG=/dev/null RCLONE_CONFIG_C_TYPE=s3 RCLONE_CONFIG_C_PROVIDER=Other RCLONE_CONFIG_C_ENDPOINT=$ENDPOINT \
    RCLONE_CONFIG_C_ACCESS_KEY_ID=$ACCESS_KEY RCLONE_CONFIG_C_SECRET_ACCESS_KEY=$SECRET_KEY RCLONE_CONFIG_C_REGION=$REGION
# rclone has its own HTTP client, to which the SDK cannot add a certificate.
export RCLONE_CA_CERT=$AWS_CA_BUNDLE
unset AWS_CA_BUNDLE
with_key() { rclone --s3-sse-customer-algorithm AES256 --s3-sse-customer-key 0123456789abcdef0123456789abcdef "$@"; }

mkdir tree
head -c 12000000 /dev/urandom >tree/large
head -c 1000 /dev/urandom >tree/small
: >tree/empty

rclone mkdir "c:$BUCKET"
with_key copy --s3-upload-cutoff 5M tree "c:$BUCKET/tree"
with_key check tree "c:$BUCKET/tree"
with_key check --download tree "c:$BUCKET/tree"
with_key cat --tail 7000000 "c:$BUCKET/tree/large" | cmp - <(tail -c 7000000 tree/large)
with_key move "c:$BUCKET/tree" "c:$BUCKET/moved"
with_key check --download tree "c:$BUCKET/moved"
rclone cat "c:$BUCKET/moved" >leaked 2>refused && exit 1
grep -q InvalidRequest refused
test ! -s leaked
rclone purge "c:$BUCKET"
