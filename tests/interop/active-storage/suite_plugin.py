"""Plugin of pytest that points the public suite at a server. The suite's own settings are constants in its source.

The plugin is loaded before the tests, which copy the settings when they are imported.
"""

import os

import boto3
from compliance import config

config.S3_SOURCE = config.PROXY_URL = os.environ["SUITE_ENDPOINT"]
config.AWS_ID, config.AWS_PASSWORD = os.environ["SUITE_ACCESS_KEY"], os.environ["SUITE_SECRET_KEY"]
config.s3_client = boto3.client(
    "s3",
    "us-east-1",
    endpoint_url=config.S3_SOURCE,
    aws_access_key_id=config.AWS_ID,
    aws_secret_access_key=config.AWS_PASSWORD,
)
# Cairn reduces only its own objects, and fetches nothing from web servers.
config.TEST_HTTP_OBJECT_STORE = False

if os.environ["SUITE_UPLOADS"] == "no":
    from compliance import utils

    # The suite's arrays are the same in each run, so those of an earlier run can be used.
    utils.upload_to_s3 = lambda *_: None
