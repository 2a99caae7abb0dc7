# shellcheck shell=bash
# Goes to the directory that has the master key, and creates a secret for that key to protect.
cd ../server/disk-1 || exit
cairn admin user create --standalone alice
