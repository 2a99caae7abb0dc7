# A single-page application, and a second host name that redirects to it. The endpoint is in AWS_ENDPOINT_URL.
provider "aws" {
  s3_use_path_style           = true
  skip_credentials_validation = true
  skip_requesting_account_id  = true
}

resource "aws_s3_bucket" "app" {
  bucket = "www.example.org"
}

resource "aws_s3_bucket_policy" "app" {
  bucket = aws_s3_bucket.app.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = "s3:GetObject", Resource = "${aws_s3_bucket.app.arn}/*" }]
  })
}

resource "aws_s3_bucket_website_configuration" "app" {
  bucket = aws_s3_bucket.app.id
  index_document { suffix = "index.html" }
  error_document { key = "404.html" }
  routing_rule {
    condition { key_prefix_equals = "old/" }
    redirect { replace_key_prefix_with = "new/" }
  }
  routing_rule {
    condition { http_error_code_returned_equals = "404" }
    redirect {
      http_redirect_code = "200"
      replace_key_with   = "index.html"
    }
  }
}

resource "aws_s3_object" "index" {
  bucket  = aws_s3_bucket.app.id
  key     = "index.html"
  content = "app"
}

resource "aws_s3_object" "moved" {
  bucket           = aws_s3_bucket.app.id
  key              = "moved"
  website_redirect = "/here"
}

resource "aws_s3_bucket" "apex" {
  bucket = "example.org"
}

resource "aws_s3_bucket_website_configuration" "apex" {
  bucket = aws_s3_bucket.apex.id
  redirect_all_requests_to {
    host_name = aws_s3_bucket.app.id
    protocol  = "https"
  }
}
