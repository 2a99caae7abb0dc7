# Workload for boto3, shared with the process tests.
# shellcheck shell=bash
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION
exec python "$(dirname "$0")/../../../dev/tests/boto3_round.py" "$ENDPOINT" "$PWD"
