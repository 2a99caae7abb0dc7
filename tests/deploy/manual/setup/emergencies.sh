# shellcheck shell=bash
# Runs a server on the paths of docs/operate/emergencies.md, and lets the page's accidents happen to it in their order.
# The function `cairn` also takes the steps that the page gives in words, such as starting the server.
# Only the test's namespace has the mounts. Root stands in for the user of the service.
mkdir -p etc/changes etc/work
mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc/changes,workdir=$PWD/etc/work" overlay /etc
mkdir -p lib/changes lib/work
mount -t overlay -o "lowerdir=/var/lib,upperdir=$PWD/lib/changes,workdir=$PWD/lib/work" overlay /var/lib
mkdir -p /etc/cairn /var/lib/cairn-state
printf '[serve]\ndirectories = ["/mnt/disk{1...4}/cairn"]\nstate_directory = "/var/lib/cairn-state"\n' >/etc/cairn/cairn.toml
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn /mnt/disk{1,2,3,4}
for disk in /mnt/disk?; do mount -t tmpfs -o size=4G tmpfs "$disk"; done
export S3=http://127.0.0.1:9200 CAIRN_CONSOLE_ADDRESS=127.0.0.1:9201
key=/var/lib/cairn-state/master.key
head -c 3M /dev/urandom >report

sudo() {
    if [ "$1" = -u ]; then shift 2; fi
    local words=() word
    for word; do
        if [[ $1 == install && $word == cairn ]]; then word=root; fi
        words+=("$word")
    done
    "${words[@]}"
}

s3() {
    curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$S3/files/$1" "${@:2}"
}

wait_until() {
    for _ in {1..300}; do
        if "$@" >/dev/null 2>&1; then return; fi
        sleep 0.2
    done
    echo "timed out: $*" && return 1
}

start() {
    CAIRN_BACKUP_DESTINATION=/mnt/backup/cairn "$(type -P cairn)" serve --config /etc/cairn/cairn.toml --port 9200 \
        --master-key-file "$key" >>server.log 2>&1 &
    server=$!
    wait_until command cairn healthcheck
}

stop() {
    kill "$server"
    wait "$server"
}

has_all_copies() { command cairn admin status | grep 'copies of the metadata: 4 of 4'; }

# The page promotes only later, but the accidents in between need backups.
promote() { command cairn admin promote >/dev/null; }

# A new history begins a backup by itself. If a stop came between its point and the record of it in the metadata, the
# next history would not continue that point, and `cairn restore` would require --point.
back_up() { command cairn admin backup now --wait >/dev/null 2>&1; }

check_store() {
    s3 kept | cmp - report
    wait_until has_all_copies
}

damage_all_metadata() {
    stop
    for manifest in /mnt/disk?/cairn/meta/db/MANIFEST-*; do
        printf '%040d' 0 | dd of="$manifest" bs=1 seek=100 conv=notrunc status=none
    done
}

lose_machine() {
    back_up
    stop
    mv "$key" master.key
    rm -r /mnt/disk?/* /var/lib/cairn-state/stores
}

# shellcheck disable=SC2034 # the page uses BEFORE and POINT
delete_files() {
    s3 reports/march.pdf --upload-file report
    s3 reports/april.pdf --upload-file report
    back_up
    POINT=$(command cairn restore --from /mnt/backup/cairn --master-key-file "$key" --list | awk 'END { print $1 }')
    BEFORE=$(date --iso-8601=seconds)
    sleep 1
    s3 reports/march.pdf --request DELETE
    s3 reports/april.pdf --request DELETE
}

cairn() {
    command cairn "$@"
    case "$*" in
    'admin repair'*) check_store; damage_all_metadata ;;
    'admin restore-metadata'*) start; check_store; promote; back_up; stop ;;
    salvage*) start; check_store; promote; lose_machine ;;
    restore*master.key) start; check_store; promote; delete_files ;;
    esac
}

start
command cairn admin bucket create files --versioning
s3 kept --upload-file report
s3 other --upload-file report
back_up
stop
rm -r /mnt/disk2/cairn
start
