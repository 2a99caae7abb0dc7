# shellcheck shell=bash
# Creates the directory of the audit log, as the package's service does. Only the test's namespace has the mount.
mount -t tmpfs tmpfs /var/log
mkdir /var/log/cairn
# Creates the bucket whose requests are logged, and the target of its logs.
cairn admin bucket create photos
cairn admin bucket create logs
