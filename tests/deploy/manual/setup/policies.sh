# shellcheck shell=bash
# Creates a bucket, and a user who may not read it.
cairn admin bucket create shared
cairn admin user create carol
