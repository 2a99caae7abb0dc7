# Workload for Docker's registry with its S3 driver: a push in several requests, a pull, and garbage collection.
# The argument is the path of the program.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION
aws() { command aws --endpoint-url "$ENDPOINT" "$@"; }
digest() { echo "sha256:$(sha256sum "$1" | cut -d ' ' -f 1)"; }
call() { curl -fsS --unix-socket registry.sock "$@"; }
repository=http://localhost/v2/image

aws s3 mb "s3://$BUCKET"
cat >registry.yml <<END
version: 0.1
log: {level: error, accesslog: {disabled: true}}
http: {net: unix, addr: registry.sock}
storage:
  delete: {enabled: true}
  s3:
    region: $REGION
    regionendpoint: "$ENDPOINT"
    bucket: $BUCKET
    accesskey: "$ACCESS_KEY"
    secretkey: "$SECRET_KEY"
    encrypt: true
END
timeout 300 "$1" serve registry.yml &
registry=$!
trap 'kill $registry' EXIT
call --retry 30 --retry-delay 1 --retry-all-errors http://localhost/v2/

# push FILE: uploads a blob in pieces of 12 MB.
push() {
    location=$(call -X POST -w '%header{location}' "$repository/blobs/uploads/")
    split -b 12000000 "$1" "$1.piece-"
    for piece in "$1".piece-*; do
        location=$(call -X PATCH -H 'Content-Type: application/octet-stream' --data-binary "@$piece" -w '%header{location}' "$location")
    done
    call -X PUT "$location&digest=$(digest "$1")"
}
descriptor() { printf '{"mediaType":"application/vnd.oci.image.%s","digest":"%s","size":%s}' "$2" "$(digest "$1")" "$(stat -c %s "$1")"; }

head -c 40000000 /dev/urandom >layer
echo '{}' >config
push layer
push config
type=application/vnd.oci.image.manifest.v1+json
printf '{"schemaVersion":2,"mediaType":"%s","config":%s,"layers":[%s]}' \
    $type "$(descriptor config config.v1+json)" "$(descriptor layer layer.v1.tar)" >manifest
call -X PUT -H "Content-Type: $type" --data-binary @manifest "$repository/manifests/latest"

call -H "Accept: $type" "$repository/manifests/latest" | cmp - manifest
# The registry redirects downloads to presigned URLs.
curl -fsS "$(call -o /dev/null -w '%header{location}' "$repository/blobs/$(digest layer)")" | cmp - layer

call -X DELETE "$repository/manifests/$(digest manifest)"
"$1" garbage-collect registry.yml
test "$(aws s3api list-objects-v2 --bucket "$BUCKET" --prefix docker/registry/v2/blobs/ --query Contents)" = null
