"""Tests of signer.py: `python3 -m unittest discover -s tests/harness`.

The requests and signatures are the examples in "Authenticating Requests (AWS Signature Version 4)" in the API
reference of Amazon S3.
"""

import unittest
from datetime import UTC, datetime

from signer import Signer

HOST = "examplebucket.s3.amazonaws.com"
SIGNER = Signer(
    "AKIAIOSFODNN7EXAMPLE",
    "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
    clock=datetime(2013, 5, 24, tzinfo=UTC).timestamp,
)


def signature(method, target, headers=None, body=b""):
    return SIGNER.headers(method, HOST, target, headers, body)["authorization"].rpartition("Signature=")[2]


class PublishedExamples(unittest.TestCase):
    def test_download_has_the_published_authorization(self):
        self.assertEqual(
            SIGNER.headers("GET", HOST, "/test.txt", {"Range": "bytes=0-9"}, b"")["authorization"],
            "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
            "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, "
            "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41",
        )

    def test_upload_has_the_published_signature_despite_further_spaces(self):
        for date in ("Fri, 24 May 2013 00:00:00 GMT", " Fri,  24 May 2013 00:00:00 GMT "):
            headers = {"Date": date, "x-amz-storage-class": "REDUCED_REDUNDANCY"}
            self.assertEqual(
                signature("PUT", "/test%24file.text", headers, b"Welcome to Amazon S3."),
                "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd",
            )

    def test_parameter_without_a_value_has_the_published_signature(self):
        self.assertEqual(
            signature("GET", "/?lifecycle"), "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"
        )

    def test_parameters_in_any_order_have_the_published_signature(self):
        for target in ("/?max-keys=2&prefix=J", "/?prefix=J&max-keys=2"):
            self.assertEqual(
                signature("GET", target), "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"
            )

    def test_presigned_url_is_the_published_one(self):
        self.assertEqual(
            SIGNER.presigned_target("GET", HOST, "/test.txt", lifetime_seconds=86400),
            "/test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256"
            "&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request"
            "&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host"
            "&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404",
        )
