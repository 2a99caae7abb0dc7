# shellcheck shell=bash
# Stands in for the package's directory and group. Only the test's namespace has the mount.
mkdir -p etc/changes etc/work
mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc/changes,workdir=$PWD/etc/work" overlay /etc
mkdir -p /etc/cairn
groupadd --force cairn
sudo() { "$@"; }
