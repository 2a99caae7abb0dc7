"""Settings of a Django project that refers to S3 by a single setting, which the variable S3_SETTING selects."""

import os

SECRET_KEY = "only-for-tests"
USE_TZ = True
TEST_RUNNER = "django_testcontainers_plus.runner.TestcontainersRunner"
S3_BACKEND = "storages.backends.s3boto3.S3Boto3Storage"

match os.environ["S3_SETTING"]:
    case "STORAGES":
        STORAGES = {"default": {"BACKEND": S3_BACKEND}}
    case "DEFAULT_FILE_STORAGE":
        DEFAULT_FILE_STORAGE = S3_BACKEND
    case "AWS_STORAGE_BUCKET_NAME":
        AWS_STORAGE_BUCKET_NAME = "media"

# With Django's default email backend, the test runner would also start a mail server.
TESTCONTAINERS = {"s3": {"image": os.environ["CAIRN_IMAGE_NAME"]}, "mailhog": {"enabled": False}}
