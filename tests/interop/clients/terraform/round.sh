# Workload for Terraform: its S3 backend and its AWS provider. The argument is the folder of the installation.
# shellcheck shell=bash
set -euo pipefail
export AWS_ACCESS_KEY_ID=$ACCESS_KEY AWS_SECRET_ACCESS_KEY=$SECRET_KEY AWS_DEFAULT_REGION=$REGION AWS_ENDPOINT_URL=$ENDPOINT
export PATH=$1/bin:$PATH CHECKPOINT_DISABLE=1 TF_INPUT=0 TF_CLI_ARGS=-no-color TF_VAR_bucket=$BUCKET-managed
tags() { aws s3api get-bucket-tagging --bucket "$TF_VAR_bucket" --query TagSet --output text | sort | xargs; }
field() { aws s3api head-object --bucket "$1" --key "$2" --query "$3" --output text; }

cp "$(dirname "$0")/main.tf" .
aws s3 mb "s3://$BUCKET"
terraform init -plugin-dir "$1/plugins" -backend-config "bucket=$BUCKET"

export TF_VAR_tags='{stage="test",team="a"}'
terraform apply -auto-approve
test "$(tags)" = "managed terraform stage test team a"
test "$(curl -fsS "$ENDPOINT/$TF_VAR_bucket/greeting")" = hello
test "$(field "$BUCKET" round.tfstate ServerSideEncryption)" = AES256
echo line | aws s3 cp - "s3://$TF_VAR_bucket-logs/daily/log"
test "$(field "$TF_VAR_bucket-logs" daily/log ServerSideEncryption)" = aws:kms
field "$TF_VAR_bucket-logs" daily/log Expiration | grep >/dev/null 'rule-id="daily"'

export TF_VAR_tags='{team="b"}'
terraform apply -auto-approve
test "$(tags)" = "managed terraform team b"
# Fails if anything reads back differently from how it was written.
terraform plan -detailed-exitcode

echo '{"ID":"another-run"}' | aws s3 cp - "s3://$BUCKET/round.tfstate.tflock"
terraform plan 2>refused && exit 1
grep -q PreconditionFailed refused
terraform force-unlock -force another-run
terraform destroy -auto-approve
