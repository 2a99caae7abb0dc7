"""Tests of a Django project whose S3 container is started by django-testcontainers-plus."""

import os
from urllib.request import urlopen

import settings as project_settings
from django.conf import settings
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.test import SimpleTestCase
from django_testcontainers_plus.providers.s3 import S3Provider
from storages.backends.s3 import S3Storage


class StorageTests(SimpleTestCase):
    def setUp(self) -> None:
        # A bucket name alone does not make S3 the default storage. Such projects create the storage themselves.
        has_only_bucket_name = os.environ["S3_SETTING"] == "AWS_STORAGE_BUCKET_NAME"
        self.storage = S3Storage() if has_only_bucket_name else default_storage
        self.assertIsInstance(self.storage, S3Storage)

    def test_provider_is_detected_from_the_setting(self) -> None:
        # Naming the image in TESTCONTAINERS also enables the provider, so the running container proves nothing.
        self.assertTrue(S3Provider().can_auto_detect(project_settings))

    def test_file_is_saved_read_and_deleted(self) -> None:
        name = self.storage.save("reports/März 2025.txt", ContentFile(b"figures"))
        with self.storage.open(name) as file:
            self.assertEqual(file.read(), b"figures")
        self.assertEqual(self.storage.size(name), 7)
        self.assertEqual(self.storage.listdir("reports"), ([], ["März 2025.txt"]))
        self.storage.delete(name)
        self.assertFalse(self.storage.exists(name))

    def test_large_file_is_saved_in_parts(self) -> None:
        content = os.urandom(9 << 20)
        name = self.storage.save("video.bin", ContentFile(content))
        with self.storage.open(name) as file:
            self.assertTrue(file.read() == content)

    def test_url_downloads_the_file(self) -> None:
        name = self.storage.save("photos/a b+c.txt", ContentFile(b"photo"))
        with urlopen(self.storage.url(name)) as response:
            self.assertEqual(response.read(), b"photo")

    def test_console_responds(self) -> None:
        with urlopen(settings.S3_CONSOLE_URL) as response:
            self.assertEqual(response.status, 200)
