# shellcheck shell=bash
# Creates the buckets to which the page gives access.
cairn admin bucket create photos
cairn admin bucket create reports
