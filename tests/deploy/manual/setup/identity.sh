# shellcheck shell=bash
# Creates the bucket of the team.
cairn admin bucket create reports
