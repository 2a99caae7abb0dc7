"""The MinIO module of testcontainers for Python, with Cairn's image."""

import io
import os
from urllib.request import urlopen

from testcontainers.community.minio import MinioContainer


def test_object_is_written_read_and_deleted() -> None:
    with MinioContainer(image=os.environ["CAIRN_IMAGE_NAME"]) as container:
        client = container.get_client()
        client.make_bucket("notes")
        client.put_object("notes", "today.txt", io.BytesIO(b"sunny"), length=5)
        assert client.get_object("notes", "today.txt").data == b"sunny"
        with urlopen(client.presigned_get_object("notes", "today.txt")) as response:
            assert response.read() == b"sunny"
        client.remove_object("notes", "today.txt")
        assert list(client.list_objects("notes")) == []


def test_own_port_and_keys_are_used() -> None:
    options = {"port": 9100, "access_key": "project-user", "secret_key": "project-password"}
    with MinioContainer(image=os.environ["CAIRN_IMAGE_NAME"], **options) as container:
        assert container.get_client().list_buckets() == []
