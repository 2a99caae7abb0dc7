# Workload for Hadoop's s3a: directories, uploads in parts and renames. The argument is a file with the class path.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION
class_path=$PWD:$(cat "$1")
root=s3a://$BUCKET
fs() {
    java -XX:TieredStopAtLevel=1 --enable-native-access=ALL-UNNAMED -cp "$class_path" \
        org.apache.hadoop.fs.FsShell -D "hadoop.tmp.dir=$PWD/buffers" \
        -D "fs.s3a.endpoint=$ENDPOINT" -D "fs.s3a.endpoint.region=$REGION" -D fs.s3a.path.style.access=true \
        -D "fs.s3a.access.key=$ACCESS_KEY" -D "fs.s3a.secret.key=$SECRET_KEY" \
        -D fs.s3a.multipart.size=5M -D fs.s3a.multipart.threshold=5M "$@"
}

echo '<configuration/>' >core-site.xml
mkdir -p table/day=1 table/empty
head -c 12000000 /dev/urandom >table/day=1/part-0
: >table/_SUCCESS

aws --endpoint-url "$ENDPOINT" s3 mb "s3://$BUCKET"
fs -put table "$root/temporary"
fs -mv "$root/temporary" "$root/table"
fs -get "$root/table" back
diff -r table back
fs -rm -r "$root/table"
aws --endpoint-url "$ENDPOINT" s3 rb "s3://$BUCKET"
