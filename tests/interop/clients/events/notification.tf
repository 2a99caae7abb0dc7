provider "aws" {
  s3_use_path_style = true
}

resource "aws_s3_bucket_notification" "photos" {
  bucket = "photos"
  queue {
    queue_arn     = "arn:cairn:sqs::hook:webhook"
    events        = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]
    filter_suffix = ".jpg"
  }
}
