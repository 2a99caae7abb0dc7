resource "aws_s3_bucket_replication_configuration" "demo" {
  bucket = "demo"
  role   = "arn:aws:iam::000000000000:role/unused"
  rule {
    status = "Enabled"
    filter {}
    delete_marker_replication {
      status = "Enabled"
    }
    destination {
      bucket = "arn:aws:s3:::west/copy"
    }
  }
}
