# Workload for barman-cloud: archives and restores WAL files, plain and compressed.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION
aws() { command aws --endpoint-url "$ENDPOINT" "$@"; }
barman() { "barman-cloud-$1" --endpoint-url "$ENDPOINT" "s3://$BUCKET/backups" main "${@:2}"; }
# exits_with_1 COMMAND...: expects a negative result. Errors of the connection or the server have other exit codes.
exits_with_1() { "$@" && exit 1 || test $? = 1; }
timeline=0000000100000000
plain=${timeline}00000001 compressed=${timeline}00000002 absent=${timeline}00000003

mkdir pg_wal
head -c 16M /dev/urandom >"pg_wal/$plain"
head -c 1M /dev/urandom >"pg_wal/$compressed"
truncate -s 16M "pg_wal/$compressed"

aws s3 mb "s3://$BUCKET"
barman check-wal-archive
barman wal-archive "pg_wal/$plain"
barman wal-archive "pg_wal/$compressed" --gzip
keys=$(aws s3api list-objects-v2 --bucket "$BUCKET" --query 'Contents[].Key' --output text | xargs)
test "$keys" = "backups/main/wals/$timeline/$plain backups/main/wals/$timeline/$compressed.gz"
# The check passes only for an empty archive.
exits_with_1 barman check-wal-archive

for name in "$plain" "$compressed"; do
    barman wal-restore "$name" "$PWD/$name" --spool-dir "$PWD/spool"
    cmp "pg_wal/$name" "$name"
done
exits_with_1 barman wal-restore "$absent" "$PWD/$absent" --spool-dir "$PWD/spool"
aws s3 rb --force "s3://$BUCKET" >/dev/null
