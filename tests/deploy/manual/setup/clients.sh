# shellcheck shell=bash
# Creates the directory that the clients upload, and the bucket for it.
mkdir documents
echo hello >documents/hello.txt
cairn admin bucket create office
