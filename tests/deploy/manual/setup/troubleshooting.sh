# shellcheck shell=bash
# Lets Carol read one folder.
cairn admin bucket create photos
cairn admin grant carol photos/2026
