# shellcheck shell=bash
# Creates the bucket that gets a key, and the user who may use that key.
cairn admin bucket create salaries
cairn admin grant alice salaries --write
