"""Steps in the editor of a bucket's settings and policy."""

import json
from typing import Any

from browsing import notice, press, unfold
from playwright.sync_api import Locator, Page, expect


def fill(page: Page, fields: dict[str, str | bool]) -> None:
    """Types into the fields with these labels, or checks them."""
    for label, value in fields.items():
        field = page.get_by_label(label, exact=True)
        if isinstance(value, bool):
            field.set_checked(value)
        else:
            field.fill(value)


def review(page: Page) -> Locator:
    return page.get_by_role("region", name="Not saved yet")


def propose(page: Page, document: str | dict[str, Any]) -> None:
    if not document_field(page).is_visible():
        unfold(page, "Edit as JSON")
    document_field(page).fill(document if isinstance(document, str) else json.dumps(document))
    press(page, "Review document")


def document_field(page: Page) -> Locator:
    return page.get_by_label("Document", exact=True)


def save(page: Page) -> None:
    press(page, "Save")
    expect(notice(page)).to_contain_text("saved")
