# Workload for a recent rclone in a versioned bucket: reads earlier states with --s3-version-at, across odd names,
# directory markers, delete markers and copies in parts. The argument is the folder of the installation.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION PATH=$1/bin:$PATH
export RCLONE_CONFIG=/dev/null RCLONE_CONFIG_C_TYPE=s3 RCLONE_CONFIG_C_PROVIDER=Other RCLONE_CONFIG_C_ENDPOINT=$ENDPOINT \
    RCLONE_CONFIG_C_ACCESS_KEY_ID=$ACCESS_KEY RCLONE_CONFIG_C_SECRET_ACCESS_KEY=$SECRET_KEY RCLONE_CONFIG_C_REGION=$REGION
# Pages of two entries also end between the versions of a key. Retries would hide errors.
export RCLONE_S3_DIRECTORY_MARKERS=true RCLONE_S3_LIST_CHUNK=2 RCLONE_S3_COPY_CUTOFF=5M RCLONE_RETRIES=1
aws() { command aws --endpoint-url "$ENDPOINT" "$@"; }
# Prints a time between all earlier and all later versions. The server's times may be rounded to seconds.
point_in_time() {
    local second=$((EPOCHSECONDS + 1))
    while ((EPOCHSECONDS <= second)); do sleep 0.05; done
    date -u -d "@$second" +%FT%TZ
}

mkdir -p "first/a folder/ü + %20" first/empty
head -c 12000000 /dev/urandom >"first/large ü + %2F?"
for name in 'a b' 'a+b' 'a%2Bb' '<&>"' '#?=' 日本語 "a folder/ü + %20/file" removed; do echo "first $name" >"first/$name"; done
cp -a first second
head -c 11000000 /dev/urandom >"second/large ü + %2F?"
for name in 'a+b' '<&>"' "a folder/ü + %20/file" added; do echo "second $name" >"second/$name"; done
rm second/removed 'second/a b'

rclone mkdir "c:$BUCKET"
rclone backend versioning "c:$BUCKET" Enabled | grep Enabled
rclone sync --create-empty-src-dirs first "c:$BUCKET/tree"
after_first=$(point_in_time)
rclone sync --create-empty-src-dirs second "c:$BUCKET/tree"
after_second=$(point_in_time)
rclone delete "c:$BUCKET/tree"
test -z "$(rclone lsf -R --files-only "c:$BUCKET")"
test "$(aws s3api list-object-versions --bucket "$BUCKET" --query 'length(DeleteMarkers)')" = 10

rclone copy --create-empty-src-dirs --s3-version-at "$after_first" "c:$BUCKET/tree" first-back
diff -r first first-back
rclone copy --create-empty-src-dirs --s3-version-at "$after_second" "c:$BUCKET/tree" second-back
diff -r second second-back

# The server copies the old versions, the large one in parts.
rclone copy --create-empty-src-dirs --server-side-across-configs -v --log-file copy.log \
    "c,version_at='$after_first':$BUCKET/tree" "c:$BUCKET/restored"
test "$(grep -c 'server-side copy' copy.log)" = 9
test "$(aws s3api head-object --bucket "$BUCKET" --key 'restored/large ü + %2F?' --part-number 1 --query PartsCount)" = 3
rclone copy --create-empty-src-dirs "c:$BUCKET/restored" restored
diff -r first restored
rclone purge "c:$BUCKET"
