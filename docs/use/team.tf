# A team with three kinds of access to the bucket "reports", which must exist:
#
# - Members of the group "developers", here "dana", read and write it.
# - The user "auditor" reads all buckets.
# - The program "ingest" can only assume the role "uploader", which writes below incoming/.
#
# Set AWS_ENDPOINT_URL to Cairn's address first, or Terraform calls Amazon. See identity.md.

terraform {
  required_providers {
    # Earlier versions ignore AWS_ENDPOINT_URL.
    aws = { source = "hashicorp/aws", version = ">= 5.22" }
  }
}

provider "aws" {}

resource "aws_iam_user" "team" {
  for_each = toset(["dana", "auditor", "ingest"])
  name     = each.key
}

resource "aws_iam_access_key" "team" {
  for_each = aws_iam_user.team
  user     = each.value.name
}

resource "aws_iam_policy" "read_write" {
  name = "reports-read-write"
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow"
      Action   = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
      Resource = ["arn:aws:s3:::reports", "arn:aws:s3:::reports/*"]
    }]
  })
}

resource "aws_iam_group" "developers" {
  name = "developers"
}

resource "aws_iam_group_policy_attachment" "developers" {
  group      = aws_iam_group.developers.name
  policy_arn = aws_iam_policy.read_write.arn
}

resource "aws_iam_user_group_membership" "dana" {
  user   = aws_iam_user.team["dana"].name
  groups = [aws_iam_group.developers.name]
}

resource "aws_iam_user_policy_attachment" "auditor" {
  user       = aws_iam_user.team["auditor"].name
  policy_arn = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
}

resource "aws_iam_role" "uploader" {
  name = "uploader"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { AWS = aws_iam_user.team["ingest"].arn } }]
  })
}

resource "aws_iam_role_policy" "upload" {
  name = "upload"
  role = aws_iam_role.uploader.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "s3:PutObject", Resource = "arn:aws:s3:::reports/incoming/*" }]
  })
}

output "profiles" {
  sensitive = true
  value     = <<-END
    %{for name, key in aws_iam_access_key.team}
    [profile ${name}]
    aws_access_key_id = ${key.id}
    aws_secret_access_key = ${key.secret}
    %{endfor}
    [profile uploader]
    role_arn = ${aws_iam_role.uploader.arn}
    source_profile = ingest
  END
}
