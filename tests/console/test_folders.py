"""Listing, menus and deleting, also with hostile names and with few rights."""

from typing import Any

import pytest
from browsing import Browsers, check_page, notice, pick, press, refusal, settle, shown_command
from contents import allow, download, go, listed_names, open_object, put_all, set_versioning, stored_keys
from playwright.sync_api import Page, expect
from servers import Server
from waiting import wait_until

# Keys and their names in a listing.
HOSTILE = {
    '"><svg onload=alert(1)>': '"><svg onload=alert(1)>',
    "a%2Fb+c ?d=&e#f": "a%2Fb+c ?d=&e#f",
    "invoice\u202efdp.exe": "invoice⟨U+202E⟩fdp.exe",
    "line\nbreak\r\x01": "line⟨U+000A⟩break⟨U+000D⟩⟨U+0001⟩",
}


def test_hostile_names_stay_text_and_can_be_opened_and_deleted(page: Page, s3: Any, bucket: str) -> None:
    folder = "a/..//<img src=x>\n/"
    put_all(s3, bucket, ["kept", *(folder + key for key in HOSTILE)])
    page.goto(f"objects?bucket={bucket}")
    for name in ("a/", "../", "/", "<img src=x>⟨U+000A⟩/"):
        page.get_by_role("table").get_by_role("link", name=name, exact=True).click()
    for key, name in HOSTILE.items():
        expect(listed_names(page)).to_have_text(list(HOSTILE.values()))
        page.get_by_role("link", name=name, exact=True).click()
        expect(page.get_by_role("heading", level=1)).to_have_text(name)
        assert download(page) == (folder + key).encode()
        page.go_back()
    page.get_by_role("searchbox").press("Enter")
    settle(page)
    page.get_by_label("Select all").check()
    press(page, "Delete selected", "Delete permanently")
    expect(notice(page)).to_have_text("Deleted 4 objects.")
    assert stored_keys(s3, bucket) == ["kept"]


def test_reader_of_a_folder_is_offered_no_change_and_refused_all(
    browsers: Browsers, server: Server, s3: Any, bucket: str
) -> None:
    put_all(s3, bucket, ["private/a", "shared/a"])
    listing = allow(["s3:ListBucket"], bucket, Condition={"StringLike": {"s3:prefix": "shared/*"}})
    page = browsers.open(server, server.iam_user([listing, allow(["s3:GetObject"], f"{bucket}/shared/*")]))
    main = page.get_by_role("main")
    expect(main.get_by_role("link", name=bucket)).to_be_visible()
    expect(main).not_to_contain_text("New bucket")
    go(page, bucket)
    expect(listed_names(page)).to_have_text(["a"])
    go(page, f"s3://{bucket}/private/")
    expect(main).to_contain_text("You may not list this folder")
    go(page, f"s3://{bucket}/shared")
    expect(listed_names(page)).to_have_text(["a"])
    for menu, entries in (
        ("More actions", ["Download folder", "Pin"]),
        ("Actions for a", ["Download", "Share", "Copy"]),
    ):
        press(page, menu)
        expect(page.get_by_role("group", name=menu).locator("a, button")).to_have_text(entries)
        page.keyboard.press("Escape")
    go(page, f"s3://{bucket}/shared/a")
    assert download(page) == b"shared/a"
    for text in ("Delete", "Edit", "Move", "Rename", "Tags"):
        expect(main).not_to_contain_text(text)

    form = {"csrf": page.locator("body").get_attribute("data-csrf"), "name": "unused-name", "item": "object:shared/a"}
    origin = {"origin": server.console_url.rstrip("/")}
    for route in ("create-bucket", "delete-bucket", "create-folder", "delete-objects", "object-tags"):
        response = page.request.post(f"{route}?bucket={bucket}&key=shared/a", form=form, headers=origin)
        assert response.status == 403, route
    assert page.request.post(f"pin?bucket={bucket}&prefix=shared/", form=form, headers=origin).ok
    for route in ("object", "download", "compare", "object-rows"):
        assert page.request.get(f"{route}?bucket={bucket}&key=private/a", max_redirects=0).status == 403, route
    assert stored_keys(s3, bucket) == ["private/a", "shared/a"]


def test_scrolling_reaches_every_key_and_keeps_selection_and_place(page: Page, s3: Any, bucket: str) -> None:
    keys = [f"key-{number:03}" for number in range(200)]
    put_all(s3, bucket, keys)
    page.goto(f"objects?bucket={bucket}")
    page.evaluate("scrollTo(0, 500)")
    expect(page.get_by_role("table")).to_have_attribute("aria-rowcount", "201")
    last = page.get_by_role("link", name=keys[-1], exact=True)
    page.evaluate("scrollTo(0, document.body.scrollHeight)")
    last.click()
    expect(page.get_by_role("heading", name=keys[-1])).to_be_visible()
    page.go_back()
    expect(last).to_be_in_viewport()
    shown = listed_names(page).all_text_contents()
    assert len(shown) <= 100
    assert shown == keys[-len(shown) :]

    page.get_by_label(f"Select {keys[-1]}").check()
    page.evaluate("scrollTo(0, 0)")
    page.get_by_label(f"Select {keys[0]}").check()
    expect(last).to_have_count(0)
    press(page, "Delete selected", "Delete permanently")
    assert stored_keys(s3, bucket) == keys[1:-1]

    page.get_by_role("searchbox").fill("key-15")
    page.keyboard.press("Enter")
    expect(listed_names(page)).to_have_text(keys[150:160])


@pytest.mark.full
def test_folder_is_created_paged_and_deleted_without_scripts(
    browsers: Browsers, server: Server, s3: Any, bucket: str
) -> None:
    put_all(s3, bucket, (f"{number:02}/a" for number in range(61)))
    page = browsers.open(server, server.root, java_script_enabled=False)
    page.goto(f"objects?bucket={bucket}")
    pick(page, "New folder")
    page.get_by_label("Folder name").fill("a/../b")
    press(page, "Create folder")
    expect(refusal(page)).to_contain_text("No part of it")
    page.get_by_label("Folder name").fill("new")
    press(page, "Create folder")
    expect(page.get_by_text("Nothing here yet")).to_be_visible()
    page.get_by_role("link", name=bucket).click()
    page.get_by_role("link", name="Next page").click()
    expect(listed_names(page)).to_have_text(["60/", "new/"])
    press(page, "Delete selected")
    expect(refusal(page)).to_contain_text("Select 1 to 1,000")
    page.get_by_label("Select 00/").check()
    press(page, "Delete selected", "Delete permanently")
    assert stored_keys(s3, bucket)[0] == "01/a"
    put_all(s3, bucket, ["00/b"])
    server.shell(shown_command(page))
    assert stored_keys(s3, bucket)[0] == "01/a"


@pytest.mark.full
def test_large_folder_is_deleted_in_steps_with_all_versions(page: Page, s3: Any, bucket: str) -> None:
    set_versioning(s3, bucket)
    put_all(s3, bucket, ["logs", "logs0/a", "logs/deeper/a", *(f"logs/{number:03}" for number in range(1000))])
    # The first step ends with this null version, before the older version of its key.
    set_versioning(s3, bucket, "Suspended")
    put_all(s3, bucket, ["logs/999"])
    page.goto(f"objects?bucket={bucket}&versions=on")
    page.get_by_label("Select logs/").check()
    press(page, "Delete selected")
    expect(page.get_by_role("list", name="Selection")).to_contain_text("More than 1,000 versions")
    check_page(page)
    press(page, "Delete permanently")
    expect(notice(page)).to_have_text("Deleted 1,002 versions.")
    assert [version["Key"] for version in s3.list_object_versions(Bucket=bucket)["Versions"]] == ["logs", "logs0/a"]


@pytest.mark.full
def test_deletion_names_the_keys_that_were_refused(browsers: Browsers, server: Server, s3: Any, bucket: str) -> None:
    put_all(s3, bucket, ["a/free", "a/kept\x01"])
    denial = allow(["s3:DeleteObject"], f"{bucket}/a/kept*", Effect="Deny")
    page = browsers.open(server, server.iam_user([allow(["s3:*"], f"{bucket}*"), denial]))
    page.goto(f"objects?bucket={bucket}")
    page.get_by_label("Select a/").check()
    press(page, "Delete selected", "Delete permanently")
    expect(page.get_by_text("Deleted 1 object. 1 could not be deleted.")).to_be_visible()
    expect(refusal(page)).to_contain_text("a/kept⟨U+0001⟩")
    assert stored_keys(s3, bucket) == ["a/kept\x01"]


@pytest.mark.full
def test_object_that_may_only_be_listed_shows_its_size(
    browsers: Browsers, server: Server, s3: Any, bucket: str
) -> None:
    put_all(s3, bucket, ["seven-b"])
    page = browsers.open(server, server.iam_user([allow(["s3:ListBucket"], bucket)]))
    open_object(page, bucket, "seven-b")
    expect(page.get_by_text("You may not read this object")).to_be_visible()
    expect(page.get_by_role("definition").first).to_have_text("7 bytes")
    expect(page.get_by_role("link", name="Download")).to_have_count(0)


@pytest.mark.full
def test_forward_returns_to_the_same_place(page: Page, s3: Any, bucket: str) -> None:
    put_all(s3, bucket, [f"key-{number:02}" for number in range(50)])
    go(page, bucket)
    settle(page)
    page.evaluate("scrollTo(0, 900)")
    wait_until(lambda: page.evaluate("history.state.scroll") == 900, "the position is stored", timeout_seconds=60)
    page.go_back()
    expect(page.get_by_role("heading", name="Buckets")).to_be_visible()
    page.go_forward()
    expect(page.get_by_role("link", name="key-25", exact=True)).to_be_in_viewport()


@pytest.mark.full
def test_command_for_a_key_like_a_file_url_reads_no_file(page: Page, server: Server, s3: Any, bucket: str) -> None:
    page.goto(f"objects?bucket={bucket}&prefix=file://")
    pick(page, "New folder")
    page.get_by_label("Folder name").fill("notes")
    press(page, "Create folder")
    s3.delete_object(Bucket=bucket, Key="file://notes/")
    server.shell(shown_command(page))
    assert stored_keys(s3, bucket) == ["file://notes/"]


def test_order_covers_the_whole_folder_and_leads_from_object_to_object(page: Page, s3: Any, bucket: str) -> None:
    keys = [f"{number:02}" + "x" * (number % 3) for number in range(70)]
    put_all(s3, bucket, [*keys, "sub/a"])
    largest = sorted(keys, key=lambda key: -len(key))
    page.set_viewport_size({"width": 1280, "height": 3400})
    page.goto(f"objects?bucket={bucket}")
    for expected in (largest, sorted(keys, key=len)):
        page.get_by_role("link", name="Size").click()
        expect(listed_names(page)).to_have_text(["sub/", *expected])
    page.get_by_role("link", name="00", exact=True).click()
    expect(page.get_by_role("button", name="Previous")).to_be_disabled()
    for link, name in (("Next", "03"), ("Next", "06"), ("Previous", "03")):
        page.get_by_role("link", name=link).click()
        expect(page.get_by_role("heading", level=1)).to_have_text(name)

    def times() -> dict[str, Any]:
        return {entry["Key"]: entry["LastModified"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]}

    latest = max(times().values())
    wait_until(lambda: s3.put_object(Bucket=bucket, Key="33") and times()["33"] > latest, "one object is the newest")
    page.goto(f"objects?bucket={bucket}")
    for label, is_reversed in (("Newest first", True), ("Oldest first", False)):
        page.get_by_label("Order").select_option(label=label)
        expect(listed_names(page)).to_have_text(["sub/", *sorted(keys, key=times().get, reverse=is_reversed)])


@pytest.mark.full
def test_order_states_its_limit(page: Page, s3: Any, bucket: str) -> None:
    put_all(s3, bucket, ["y", "z", *(f"key-{number}" for number in range(10_000))])
    page.goto(f"objects?bucket={bucket}&sort=largest")
    expect(page.get_by_text("More than 10,000 objects and folders can only be sorted by name")).to_be_visible()
    expect(listed_names(page).first).to_have_text("key-0")
    go(page, f"{bucket}/key-")
    page.get_by_label("Order").select_option("largest")
    expect(listed_names(page).first).to_have_text("key-1000")
    open_object(page, bucket, "y")
    page.get_by_role("link", name="Next").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("z")


def test_phone_shows_the_first_file_and_its_content_without_scrolling(page: Page, s3: Any, bucket: str) -> None:
    set_versioning(s3, bucket)
    for name in ("a.txt", "b.JPG", "zip"):
        s3.put_object(Bucket=bucket, Key=f"trip/{name}", Body="first line", ContentType="text/plain")
    page.set_viewport_size({"width": 390, "height": 664})
    page.goto(f"objects?bucket={bucket}&prefix=trip/")
    icons = [icon.get_attribute("href") for icon in page.locator(".entry use").all()]
    assert icons == ["#icon-document", "#icon-image", "#icon-file"]
    assert listed_names(page).first.evaluate("(name) => name.getBoundingClientRect().bottom") < 340
    press(page, "Menu")
    expect(page.get_by_role("navigation", name="Main").get_by_role("link", name="Imports")).to_be_in_viewport(ratio=1)
    page.keyboard.press("Escape")
    listed_names(page).first.click()
    expect(page.get_by_text("first line")).to_be_in_viewport(ratio=1)


@pytest.mark.full
def test_menu_of_a_row_works_with_the_keyboard_and_leads_to_each_action(page: Page, s3: Any, bucket: str) -> None:
    set_versioning(s3, bucket)
    put_all(s3, bucket, ["a +b", "sub/c"])
    page.goto(f"objects?bucket={bucket}")
    button = page.get_by_role("button", name="Actions for a +b")
    button.press("Enter")
    for key, entry in (("ArrowDown", "Share"), ("End", "Delete"), ("ArrowDown", "Download")):
        page.keyboard.press(key)
        expect(page.locator(":focus")).to_have_text(entry)
    check_page(page)
    page.keyboard.press("Escape")
    expect(button).to_be_focused()
    with page.expect_download() as started:
        pick(page, "Download", "a +b")
    assert started.value.path().read_bytes() == b"a +b"
    for row, entry, focused in (
        ("a +b", "Share", "Create link"),
        ("a +b", "Versions", "Versions"),
        ("sub/", "Give access", "Give access"),
    ):
        pick(page, entry, row)
        expect(page.locator(":focus")).to_contain_text(focused)
        page.go_back()
    pick(page, "Delete", "sub/")
    press(page, "Delete")
    assert stored_keys(s3, bucket) == ["a +b"]
