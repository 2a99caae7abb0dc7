#!/bin/bash
# Usage: zone.sh NODE LABEL FILE
#
# Writes a configuration file that sets node.zone to a label of a Kubernetes node.
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=api.sh
. "$(dirname "$0")/api.sh"

get "/api/v1/nodes/$1" || fail "the node $1 does not exist"
zone=$(field labels "$2")
printf '[node]\nzone = "%s"\n' "$zone" >"$3"
echo "the label $2 of the node $1 is ${zone:-not set}"
