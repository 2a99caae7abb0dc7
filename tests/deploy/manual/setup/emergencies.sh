# shellcheck shell=bash
# Runs a server on the paths of docs/operate/emergencies.md, and lets the page's accidents happen to it in their order.
# The function `cairn` also answers the questions, and starts the server, which is no service here.
# Only the test's namespace has the mounts.
mkdir -p etc/changes etc/work
mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc/changes,workdir=$PWD/etc/work" overlay /etc
mkdir -p lib/changes lib/work
mount -t overlay -o "lowerdir=/var/lib,upperdir=$PWD/lib/changes,workdir=$PWD/lib/work" overlay /var/lib
mkdir -p /etc/cairn /var/lib/cairn-state
key=/var/lib/cairn-state/master.key
cat >/etc/cairn/cairn.toml <<TEXT
[serve]
directories = ["/mnt/disk{1...4}/cairn"]
state_directory = "/var/lib/cairn-state"
master_key_file = "$key"
TEXT
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/backup/cairn /mnt/disk{1,2,3,4}
for disk in /mnt/disk?; do mount -t tmpfs -o size=4G tmpfs "$disk"; done
export S3=http://127.0.0.1:9200 CAIRN_CONSOLE_ADDRESS=127.0.0.1:9201
head -c 3M /dev/urandom >report

sudo() { "$@"; }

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
    "$(type -P cairn)" serve --config /etc/cairn/cairn.toml --port 9200 >>server.log 2>&1 &
    server=$!
    wait_until command cairn healthcheck
}

stop() {
    kill "$server"
    wait "$server"
}

has_all_copies() { command cairn admin status | grep 'copies of the metadata: 4 of 4'; }

back_up() { command cairn admin backup now --wait >/dev/null 2>&1; }

check_store() {
    s3 kept | cmp - report
    wait_until has_all_copies
}

damage_all_metadata() {
    back_up
    stop
    for manifest in /mnt/disk?/cairn/meta/db/MANIFEST-*; do
        printf '%040d' 0 | dd of="$manifest" bs=1 seek=100 conv=notrunc status=none
    done
}

lose_disk() {
    back_up
    stop
    rm -r /mnt/disk2/cairn
    start
}

lose_key() {
    back_up
    stop
    mv "$key" master.key
}

lose_machine() {
    lose_key
    rm -r /mnt/disk?/* /var/lib/cairn-state/stores
}

# Only for the service does the command itself put the key in place.
start_with_key() {
    cp -p master.key "$key"
    start
    check_store
}

step=0
cairn() {
    if [ "$1" = recover ]; then command cairn "$@" --yes --real; else command cairn "$@"; fi
    step=$((step + 1))
    case $step in
    1) start; check_store; lose_disk ;;
    3) check_store; lose_machine ;;
    4) start_with_key; lose_key ;;
    5) start_with_key ;;
    esac
}

start
command cairn admin config set backup.destination=/mnt/backup/cairn
command cairn admin bucket create files --versioning
s3 kept --upload-file report
wait_until has_all_copies
damage_all_metadata
