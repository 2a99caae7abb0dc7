# Encrypted state in S3 with a lock file, and a bucket with its usual settings. The endpoint is in AWS_ENDPOINT_URL.
terraform {
  backend "s3" {
    key                         = "round.tfstate"
    encrypt                     = true
    use_lockfile                = true
    use_path_style              = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
  }
}

variable "bucket" { type = string }
variable "tags" { type = map(string) }

provider "aws" {
  s3_use_path_style           = true
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  default_tags { tags = { managed = "terraform" } }
}

resource "aws_s3_bucket" "round" {
  bucket        = var.bucket
  tags          = var.tags
  force_destroy = true
}

resource "aws_s3_bucket_versioning" "round" {
  bucket = aws_s3_bucket.round.id
  versioning_configuration {
    status     = "Enabled"
    mfa_delete = "Disabled"
  }
}

resource "aws_s3_bucket" "requests" {
  bucket = "${var.bucket}-requests"
}

# The target has no policy yet, as in the first run of the usual module.
resource "aws_s3_bucket_logging" "round" {
  bucket        = aws_s3_bucket.round.id
  target_bucket = aws_s3_bucket.requests.id
  target_prefix = "round/"
}

resource "aws_s3_bucket_public_access_block" "round" {
  bucket            = aws_s3_bucket.round.id
  block_public_acls = true
}

resource "aws_s3_bucket_policy" "round" {
  bucket = aws_s3_bucket.round.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = "s3:GetObject", Resource = "${aws_s3_bucket.round.arn}/*" }]
  })
}

resource "aws_s3_object" "round" {
  bucket        = aws_s3_bucket_versioning.round.bucket
  key           = "greeting"
  content       = "hello"
  storage_class = "STANDARD_IA"
}

resource "aws_s3_bucket" "logs" {
  bucket        = "${var.bucket}-logs"
  force_destroy = true
}

resource "aws_s3_bucket_server_side_encryption_configuration" "logs" {
  bucket = aws_s3_bucket.logs.id
  rule {
    bucket_key_enabled = true
    apply_server_side_encryption_by_default { sse_algorithm = "aws:kms" }
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "logs" {
  bucket = aws_s3_bucket.logs.id
  rule {
    id     = "daily"
    status = "Enabled"
    filter { prefix = "daily/" }
    transition {
      days          = 30
      storage_class = "STANDARD_IA"
    }
    expiration { days = 90 }
  }
  rule {
    id     = "leftovers"
    status = "Enabled"
    filter {}
    expiration { expired_object_delete_marker = true }
    abort_incomplete_multipart_upload { days_after_initiation = 7 }
    noncurrent_version_expiration {
      noncurrent_days           = 30
      newer_noncurrent_versions = 2
    }
  }
  rule {
    id     = "large-scratch"
    status = "Disabled"
    filter {
      and {
        prefix                   = "scratch/"
        tags                     = { keep = "no", by = "ci" }
        object_size_greater_than = 1024
      }
    }
    expiration { date = "2100-01-01T00:00:00Z" }
  }
}
