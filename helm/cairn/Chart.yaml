apiVersion: v2
name: cairn
description: An S3-compatible distributed object store
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.27.0-0"
keywords:
  - s3
  - object-storage
  - erasure-coding
annotations:
  artifacthub.io/category: storage
  artifacthub.io/license: Apache-2.0
