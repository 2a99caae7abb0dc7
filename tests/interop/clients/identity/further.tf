# IAM resources and arguments that the manual's team lacks. A change of the stage updates each of them.
variable "stage" { type = string }

locals {
  is_first = var.stage == "first"
  tags     = { stage = var.stage, (var.stage) = "a + b" }
  boundary = local.is_first ? aws_iam_policy.further.arn : null
}

data "aws_iam_policy" "read_only" {
  name = "IAMReadOnlyAccess"
}

data "aws_iam_policy_document" "home" {
  statement {
    actions   = ["s3:GetObject"]
    resources = ["arn:aws:s3:::home/&{aws:username}/${var.stage} +%20/*"]
  }
}

resource "aws_iam_account_alias" "further" {
  account_alias = "${var.stage}-alias"
}

resource "aws_iam_policy" "further" {
  path        = "/boundaries/"
  description = "Own files <only>"
  policy      = data.aws_iam_policy_document.home.json
  tags        = local.tags
}

resource "aws_iam_user" "further" {
  name                 = "${var.stage}-user"
  path                 = "/${var.stage}/"
  permissions_boundary = local.boundary
  force_destroy        = true
  tags                 = local.tags
}

resource "aws_iam_access_key" "further" {
  user   = aws_iam_user.team["auditor"].name
  status = local.is_first ? "Active" : "Inactive"
}

resource "aws_iam_user_policy" "further" {
  user   = aws_iam_user.team["auditor"].name
  policy = data.aws_iam_policy_document.home.json
}

resource "aws_iam_group" "further" {
  name = "further"
  path = "/${var.stage}/"
}

resource "aws_iam_group_policy" "further" {
  group  = aws_iam_group.further.name
  policy = data.aws_iam_policy_document.home.json
}

resource "aws_iam_openid_connect_provider" "further" {
  url             = "https://login.invalid/realms/team"
  client_id_list  = [var.stage]
  thumbprint_list = [sha1(var.stage)]
  tags            = local.tags
}

resource "aws_iam_role" "further" {
  description           = var.stage
  max_session_duration  = local.is_first ? 3600 : 7200
  permissions_boundary  = local.boundary
  force_detach_policies = true
  tags                  = local.tags
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRoleWithWebIdentity"
      Principal = { Federated = aws_iam_openid_connect_provider.further.arn }
      Condition = { StringEquals = { "${aws_iam_openid_connect_provider.further.url}:sub" = var.stage } }
    }]
  })
}

resource "aws_iam_policy_attachment" "further" {
  name       = "further"
  policy_arn = data.aws_iam_policy.read_only.arn
  roles      = [aws_iam_role.further.name]
  groups     = local.is_first ? [aws_iam_group.further.name] : []
}
