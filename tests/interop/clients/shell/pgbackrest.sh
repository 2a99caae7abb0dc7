# Workload for pgBackRest, which requires HTTPS: its repository commands, which need no database. The argument is the
# path of the program.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION
program=$1
aws() { command aws --endpoint-url "$ENDPOINT" "$@"; }
pgbackrest() { "$program" --config "$PWD/pgbackrest.conf" "$@"; }

cat >pgbackrest.conf <<END
[global]
repo1-type=s3
repo1-path=/repository
repo1-s3-endpoint=$ENDPOINT
repo1-s3-uri-style=path
repo1-s3-bucket=$BUCKET
repo1-s3-region=$REGION
repo1-s3-key=$ACCESS_KEY
repo1-s3-key-secret=$SECRET_KEY
repo1-storage-ca-file=$AWS_CA_BUNDLE
END
mkdir -p tree/deep/deeper
head -c 12000000 /dev/urandom >tree/large
head -c 1000 /dev/urandom >"tree/deep/deeper/a name with ü & +"
: >tree/deep/empty
echo kept >tree-sibling
files=("tree/deep/deeper/a name with ü & +" tree/deep/empty tree/large tree-sibling)

aws s3 mb "s3://$BUCKET"
for file in "${files[@]}"; do
    pgbackrest repo-put "$file" <"$file"
    pgbackrest repo-get "$file" | cmp - "$file"
done
test "$(aws s3api head-object --bucket "$BUCKET" --key repository/tree/large --part-number 1 --query PartsCount)" -gt 1
pgbackrest repo-get tree/absent 2>refused && exit 1
grep -q 'missing file' refused

pgbackrest repo-ls tree | diff - <(printf '%s\n' deep large)
pgbackrest repo-ls --recurse tree | diff - <(find tree -mindepth 1 -printf '%P\n' | LC_ALL=C sort)
pgbackrest repo-ls --output json tree | grep >/dev/null '"large":{"type":"file","size":12000000,'

# More objects than fit into one page of a listing or one DeleteObjects request.
mkdir many
touch many/{1000..2049}
aws s3 cp --recursive --only-show-errors many "s3://$BUCKET/repository/tree/many"
pgbackrest repo-ls tree/many | diff - <(seq 1000 2049)
pgbackrest repo-rm --recurse tree
test "$(aws s3api list-objects-v2 --bucket "$BUCKET" --query 'Contents[].Key' --output text)" = repository/tree-sibling
pgbackrest repo-rm tree-sibling
aws s3 rb "s3://$BUCKET"
