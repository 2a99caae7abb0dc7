#!/bin/sh
# Runs a command in a root file system that resembles the image's: /data is empty, the server is /opt/cairn/cairn,
# and all other programs are those of this machine. container.py starts this script in new network, mount and PID
# namespaces, so the mounts are invisible to other processes.
#
# Usage: process-root.sh EMPTY_DIRECTORY SERVER_BINARY [-v HOST_FILE:CONTAINER_FILE]... COMMAND...
set -eu
root=$1 server=$2
shift 2

mount_file() {
    mkdir -p "$root${2%/*}"
    : >"$root$2"
    mount --bind "$1" "$root$2"
}

ip link set lo up
mkdir "$root/data" "$root/proc" "$root/tmp"
mount -t proc proc "$root/proc"
for directory in /bin /dev /etc /lib /lib64 /sbin /sys /usr; do
    if [ -d "$directory" ]; then
        mkdir "$root$directory"
        mount --rbind "$directory" "$root$directory"
    fi
done
# Docker gives each container its own /dev/shm of this size.
mount -t tmpfs -o size=64m tmpfs "$root/dev/shm"
mount_file "$server" /opt/cairn/cairn
# A quick build loads RocksDB from the build's cache.
libraries=$(LC_ALL=C readelf --dynamic "$server" | sed -n 's/.*(RUNPATH).*\[\(.*\)\]$/\1/p')
if [ -n "$libraries" ]; then
    mkdir -p "$root$libraries"
    mount --bind "$libraries" "$root$libraries"
fi
while [ "$1" = -v ]; do
    mount_file "${2%%:*}" "${2#*:}"
    shift 2
done
exec chroot "$root" "$@"
