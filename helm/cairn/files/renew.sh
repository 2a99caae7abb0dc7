#!/bin/bash
# Replaces all certificates of the built-in CA. secrets.sh lists the variables.
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=secrets.sh
. "$(dirname "$0")/secrets.sh"

certify 0
