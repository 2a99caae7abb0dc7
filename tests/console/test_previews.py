"""Previews show objects, and never run them."""

import gzip
import io
import re
import wave
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from typing import Any
from urllib.parse import urlencode

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from browsing import Browsers, check_page
from playwright.sync_api import Locator, Page, expect
from servers import DevServer

PARQUET = "application/vnd.apache.parquet"
SCRIPT = "throw new Error('the object ran')"
HTML = f'<script>{SCRIPT}</script><img src="x" onerror="{SCRIPT}">'
SVG = f'<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40"><script>{SCRIPT}</script></svg>'
RECORD_VIDEO = """async () => {
    const canvas = document.createElement("canvas"), context = canvas.getContext("2d");
    const recorder = new MediaRecorder(canvas.captureStream(), {mimeType: "video/webm"}), pieces = [];
    recorder.ondataavailable = ({data}) => pieces.push(data);
    recorder.start(50);
    for (let frame = 0; frame < 3000 && new Blob(pieces).size < 1000; frame++) {
        context.fillRect(frame % 300, 0, 1, 150);
        await new Promise(requestAnimationFrame);
    }
    await new Promise((resolve) => Object.assign(recorder, {onstop: resolve}).stop());
    return [...new Uint8Array(await new Blob(pieces).arrayBuffer())];
}"""

Show = Callable[..., Locator]


@pytest.fixture
def show(page: Page, s3: Any, bucket: str) -> Show:
    """Function that stores an object, opens its page and returns the preview."""

    def store_and_open(body: str | bytes, content_type: str, key: str = "object", **options: str) -> Locator:
        s3.put_object(Bucket=bucket, Key=key, Body=body, ContentType=content_type, **options)
        page.goto(f"object?{urlencode({'bucket': bucket, 'key': key})}")
        return page.get_by_role("group", name="Preview of")

    return store_and_open


def parquet(columns: dict[str, Any], **options: Any) -> bytes:
    file = io.BytesIO()
    pq.write_table(pa.table(columns), file, **options)
    return file.getvalue()


def test_scripts_in_objects_neither_run_nor_come_from_the_console(page: Page, bucket: str, show: Show) -> None:
    for key, content_type, body, shown in [
        ("x.html", "text/html", HTML, "There is no preview"),
        ("x.pdf", "text/html", HTML, "There is no preview"),
        ("x.png", "application/xhtml+xml", SVG, "There is no preview"),
        ("y.pdf", "application/pdf, text/html", HTML, "There is no preview"),
        ("x.txt", "text/plain", HTML, HTML),
        ("x.xml", "text/xml", SVG, SVG),
        ("x.csv", "text/csv", HTML, HTML),
        ("y.html", "image/png", HTML, "cannot display this object"),
        ("x.mp4", "video/mp4", HTML, "cannot display this object"),
        ("x.svg", "image/svg+xml", SVG, None),
    ]:
        preview = show(body, content_type, key)
        if shown:
            expect(page.get_by_role("main")).to_contain_text(shown)
        else:
            expect(preview.get_by_role("img")).to_have_js_property("naturalWidth", 40)
        expect(page.locator("iframe, object, embed, main script")).to_have_count(0)
        expect(page.get_by_role("link", name="Open PDF")).to_have_count(0)
        query = f"?bucket={bucket}&key={key}"
        for route in ("object", "preview", "parquet-head"):
            assert "the object ran" not in page.request.get(route + query, max_redirects=0).text()
        assert page.request.get(f"preview{query}").headers["content-disposition"] == "attachment"


def test_link_to_a_pdf_never_returns_another_type(
    page: Page, server: DevServer, s3: Any, bucket: str, show: Show
) -> None:
    show("%PDF-1.4", "application/pdf")
    opened = page.request.get(page.get_by_role("link", name="Open PDF").get_attribute("href"))
    assert opened.url.startswith(server.s3_url)
    assert (opened.text(), opened.headers["content-disposition"]) == ("%PDF-1.4", "inline")

    s3.put_object(Bucket=bucket, Key="object", Body=HTML, ContentType="text/html")

    assert page.request.get(opened.url).headers["content-type"] == "application/pdf"


@pytest.mark.full
def test_text_is_decoded_and_limited(page: Page, show: Show) -> None:
    expect(show("Grüße".encode("latin-1"), "text/plain; charset=ISO-8859-1", "a/../b?#")).to_have_text("Grüße")
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "cp1252"):
        expect(show(f"Grüße, 5 € in {encoding}".encode(encoding), "text/plain")).to_have_text(
            f"Grüße, 5 € in {encoding}"
        )
    long = b"a line of a log\n" * 100_000
    for body, options in ((long, {}), (gzip.compress(long), {"ContentEncoding": "gzip"})):
        preview = show(body, "text/plain", **options)
        expect(page.get_by_text("Only the beginning is shown")).to_be_visible()
        assert preview.text_content() == long[: 256 << 10].decode()


@pytest.mark.full
def test_csv_becomes_a_table(page: Page, show: Show) -> None:
    preview = show('\ufeffname;"a,b,c"\r\n"x;""y""\nz";\r\n5" disk;1,5', "text/csv")
    expect(preview.get_by_role("columnheader")).to_have_text(["name", "a,b,c"])
    expect(preview.get_by_role("cell")).to_have_text(['x;"y"\nz', "", '5" disk', "1,5"])

    for body in ("sep=;\na;b\n1,5;2", "Sales, 2026\n\na;b\n3;4\n1,5;2", "a|b\n1,5|2", 'a, b\n "1,5", "2"'):
        expect(show(body, "text/csv").get_by_role("row").last.get_by_role("cell")).to_have_text(["1,5", "2"])

    expect(show("id,a|b,c", "text/csv").get_by_role("columnheader")).to_have_text(["id", "a|b", "c"])
    expect(show("a,b\n" * 500, "text/csv").get_by_role("row")).to_have_count(101)
    expect(page.get_by_text("Only the beginning is shown")).to_be_visible()
    check_page(page)


@pytest.mark.full
def test_images_audio_and_video_load(page: Page, show: Show) -> None:
    sound = io.BytesIO()
    with wave.open(sound, "wb") as writer:
        writer.setparams((1, 1, 8000, 0, "NONE", ""))
        writer.writeframes(bytes(16000))

    expect(show(sound.getvalue(), "audio/wav").locator("audio")).to_have_js_property("duration", 2)
    video = bytes(page.evaluate(RECORD_VIDEO))
    expect(show(video, "video/webm").locator("video")).to_have_js_property("videoWidth", 300)
    image = page.screenshot(caret="initial")
    expect(show(image, "image/png").get_by_role("img")).to_have_js_property("naturalWidth", 1280)


@pytest.mark.full
def test_image_that_cannot_be_read_shows_the_reason(page: Page, show: Show) -> None:
    show(SVG, "image/svg+xml")
    page.route(re.compile(r"/preview\?"), lambda route: route.abort())

    page.reload()

    expect(page.get_by_text("could not be loaded from the S3 address")).to_be_visible()


def test_parquet_head_shows_values_as_text(page: Page, show: Show) -> None:
    values = {
        HTML: pa.array([HTML]),
        "celsius": pa.array([-1.5]),
        "time": pa.array([datetime.fromisoformat("2026-12-01 08:30:00.25")], pa.timestamp("ns")),
        "price": pa.array([Decimal("12.30")]),
        "tags": pa.array([["a", "b"]]),
        "missing": pa.array([None], pa.int32()),
    }
    preview = show(parquet(values), "application/octet-stream")

    page.get_by_role("button", name="Show as Parquet").click()

    cells = [HTML, "-1.5", "2026-12-01 08:30:00.25", "12.30", '["a", "b"]', "null"]
    expect(preview.get_by_role("cell")).to_have_text(cells)
    expect(preview.get_by_role("columnheader")).to_contain_text(list(values))


@pytest.mark.full
@pytest.mark.parametrize("compression", ["none", "snappy", "gzip", "lz4", "zstd"])
def test_parquet_head_is_limited(page: Page, show: Show, compression: str) -> None:
    columns = {f"column {number}": range(number, number + 20_000) for number in range(60)}

    preview = show(parquet(columns, compression=compression), PARQUET)

    expect(page.get_by_text("Rows: 100 of 20,000. Columns: 50 of 60.")).to_be_visible()
    expect(preview.get_by_role("cell").last).to_have_text("148")


@pytest.mark.full
def test_damaged_or_huge_parquet_ends_only_the_preview(page: Page, show: Show) -> None:
    valid = parquet({"first": [1, 2], "second": ["intact", "too"]})
    # Few bytes that need more memory than the limit, but not more than a machine has.
    huge = parquet({"text": ["x" * (150 << 20)]}, compression="zstd")
    for body, shown in [
        (valid[:-3], "cannot be read as Parquet"),
        (valid[:-8] + b"\xff\xff\xff\x7fPAR1", "cannot be read as Parquet"),
        (valid[:4] + b"\xff" * 20 + valid[24:], "cannot be decoded"),
        (huge, "needs more memory or time"),
        (valid, "intact"),
    ]:
        show(body, PARQUET)
        expect(page.get_by_role("main")).to_contain_text(shown)


@pytest.mark.full
def test_previews_need_the_permission_for_their_version(
    page: Page, browsers: Browsers, server: DevServer, s3: Any, bucket: str
) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(Bucket=bucket, Key="k", Body=parquet({"older": [1]}))["VersionId"]
    s3.put_object(Bucket=bucket, Key="k", Body=parquet({"newer": [1]}))
    reader = browsers.open(server, server.iam_user([{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]))

    for route in ("preview", "parquet-head"):
        url = f"{route}?bucket={bucket}&key=k"
        assert b"older" in page.request.get(f"{url}&version={old}").body()
        assert b"newer" in reader.request.get(url).body()
        assert reader.request.get(f"{url}&version={old}", max_redirects=0).status == 403
