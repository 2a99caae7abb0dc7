"""The settings of a bucket: forms, documents, the check before saving, and concurrent changes."""

import json
from typing import Any

import pytest
from botocore.exceptions import ClientError
from browsing import Browsers, agree, check_page, press, refusal, shown_command
from editing import document_field, fill, propose, review, save
from playwright.sync_api import Page, expect
from servers import DevServer, unique

# Operation that reads each section, and the member of its response that has the document.
READS = {
    "versioning": ("get_bucket_versioning", None),
    "lock": ("get_object_lock_configuration", "ObjectLockConfiguration"),
    "lifecycle": ("get_bucket_lifecycle_configuration", None),
    "encryption": ("get_bucket_encryption", "ServerSideEncryptionConfiguration"),
    "events": ("get_bucket_notification_configuration", None),
    "cors": ("get_bucket_cors", None),
    "tags": ("get_bucket_tagging", None),
    "public-access": ("get_public_access_block", "PublicAccessBlockConfiguration"),
}
TOPIC = "arn:aws:sns:us-east-1:000000000000:settings"
KMS = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}, "BucketKeyEnabled": False}
EVENT = {"Id": "7", "TopicArn": TOPIC, "Events": ["s3:ObjectRemoved:*"]}
OPEN_SWITCHES = dict.fromkeys(["BlockPublicAcls", "IgnorePublicAcls", "RestrictPublicBuckets"], False)
# Input for the form of each section, and the document that results. The order matters for the lock.
FORMS: dict[str, tuple[dict[str, str | bool], dict[str, Any]]] = {
    "versioning": ({"Enabled": True}, {"Status": "Enabled"}),
    "lock": (
        {"Governance: a special permission can lift the lock": True, "Days": "3"},
        {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 3}}},
    ),
    "lifecycle": (
        {"Name (optional)": "logs", "Prefix": " it's <b>&", "Delete objects after (days)": "30"},
        {
            "Rules": [
                {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": " it's <b>&"}, "Expiration": {"Days": 30}}
            ]
        },
    ),
    "encryption": ({"With a named key (SSE-KMS)": True}, {"Rules": [KMS]}),
    "events": (
        {"Name (optional)": "7", "Receiver": TOPIC, "Deletions": True, "Suffix": ".jpg"},
        {"TopicConfigurations": [EVENT | {"Filter": {"Key": {"FilterRules": [{"Name": "Suffix", "Value": ".jpg"}]}}}]},
    ),
    "cors": (
        {"Origins": "https://a.example\nhttps://b.example\n", "PUT": True},
        {"CORSRules": [{"AllowedOrigins": ["https://a.example", "https://b.example"], "AllowedMethods": ["PUT"]}]},
    ),
    "tags": ({"Key": "team"}, {"TagSet": [{"Key": "team", "Value": ""}]}),
    "public-access": ({"Refuse new public policies": True}, OPEN_SWITCHES | {"BlockPublicPolicy": True}),
}


@pytest.fixture(scope="module", autouse=True)
def topic(server: DevServer) -> None:
    assert server.client("sns").create_topic(Name="settings")["TopicArn"] == TOPIC


def stored(s3: Any, bucket: str, section: str) -> dict[str, Any]:
    operation, member = READS[section]
    try:
        response = getattr(s3, operation)(Bucket=bucket)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] != 404:
            raise
        return {}
    for header in ("ResponseMetadata", "TransitionDefaultMinimumObjectSize"):
        response.pop(header, None)
    return response[member] if member else response


def submit(page: Page, bucket: str, section: str, fields: dict[str, str | bool], rule: str = "new") -> None:
    page.goto(f"settings?bucket={bucket}&section={section}&rule={rule}")
    fill(page, fields)
    press(page, "Review change")


def test_each_form_stores_its_setting_only_when_saved(page: Page, s3: Any, bucket: str) -> None:
    for section, (fields, document) in FORMS.items():
        before = stored(s3, bucket, section)
        submit(page, bucket, section, fields)
        expect(review(page)).to_be_visible()
        assert stored(s3, bucket, section) == before
        save(page)
        assert stored(s3, bucket, section) == document
        assert json.loads(document_field(page).input_value()) == document
    page.goto(f"settings?bucket={bucket}")
    expect(page.get_by_role("main")).to_contain_text("Objects under “ it's <b>&”: delete them after 30 days.")


@pytest.mark.full
def test_shown_commands_set_and_remove_the_same(page: Page, server: DevServer, s3: Any, bucket: str) -> None:
    twin = unique("twin")
    s3.create_bucket(Bucket=twin)
    for section, (_, document) in FORMS.items():
        removal = [] if section in ("versioning", "lock") else [("", stored(s3, bucket, section))]
        for typed, expected in [(document, document), *removal]:
            page.goto(f"settings?bucket={bucket}&section={section}")
            propose(page, typed)
            save(page)
            server.shell(shown_command(page).replace(bucket, twin))
            assert stored(s3, bucket, section) == stored(s3, twin, section) == expected


def test_form_keeps_all_that_it_does_not_show(page: Page, s3: Any, bucket: str) -> None:
    conditions = {"Prefix": "a\r\nb", "Tags": [{"Key": "k", "Value": "1"}], "ObjectSizeGreaterThan": 5}
    moves = [{"Days": 30, "StorageClass": "STANDARD_IA"}, {"Days": 90, "StorageClass": "GLACIER"}]
    rules = [
        {"ID": "rich", "Status": "Disabled", "Filter": {"And": conditions}, "Transitions": moves},
        {"ID": "other", "Status": "Enabled", "Filter": {}, "Expiration": {"ExpiredObjectDeleteMarker": True}},
    ]
    header = {"TransitionDefaultMinimumObjectSize": "varies_by_storage_class"}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules}, **header)

    submit(page, bucket, "lifecycle", {"Delete objects after (days)": "365"}, rule="1")
    expect(review(page).get_by_role("insertion")).to_have_text(['+ "Expiration": {"Days": 365},'])
    save(page)
    after = s3.get_bucket_lifecycle_configuration(Bucket=bucket)
    assert after["Rules"] == [rules[0] | {"Expiration": {"Days": 365}}, rules[1]]
    assert header.items() <= after.items()

    page.get_by_role("listitem").filter(has_text="rich").get_by_role("button", name="Remove").click()
    save(page)
    assert stored(s3, bucket, "lifecycle") == {"Rules": rules[1:]}


def test_change_since_the_review_is_not_overwritten(page: Page, s3: Any, bucket: str) -> None:
    submit(page, bucket, "tags", {"Key": "mine"})
    theirs = {"TagSet": [{"Key": "theirs", "Value": "1"}]}
    s3.put_bucket_tagging(Bucket=bucket, Tagging=theirs)
    press(page, "Save")
    expect(review(page)).to_contain_text("in the meantime")
    assert stored(s3, bucket, "tags") == theirs
    save(page)
    assert {tag["Key"] for tag in stored(s3, bucket, "tags")["TagSet"]} == {"mine", "theirs"}


@pytest.mark.full
def test_quota_keeps_the_limits_of_others_and_names_an_excess(
    page: Page, server: DevServer, s3: Any, bucket: str
) -> None:
    s3.put_object(Bucket=bucket, Key="file", Body=bytes(200))
    page.goto(f"settings?bucket={bucket}&section=quota")
    server.admin("bucket", "quota", bucket, "--bytes", "900", "--objects", "7")
    fill(page, {"Size": "100 B"})
    press(page, "Review change")
    agree(page, "“900” in the meantime")
    for words in ("and 7 objects", "already holds 200"):
        expect(review(page)).to_contain_text(words)


@pytest.mark.full
def test_mistakes_are_refused_beside_the_kept_input(page: Page, s3: Any, bucket: str) -> None:
    for section, label, typed, others, message in [
        ("lifecycle", "Delete objects after (days)", "soon", {}, "must be a whole number"),
        ("lifecycle", "Prefix", "logs/", {}, "action"),
        ("quota", "Size", "1,5 GB", {}, "must be a size"),
        ("events", "Receiver", "arn:cairn:sqs::none:webhook", {"Deletions": True}, "no such target"),
        ("lock", "Days", "1", {"Compliance: nobody can lift the lock": True}, "Versioning must be"),
    ]:
        submit(page, bucket, section, {label: typed, **others})
        expect(refusal(page)).to_contain_text(message)
        expect(page.get_by_label(label, exact=True)).to_have_value(typed)
    for section, typed, message in [
        ("cors", '{"CORSRules": [', "line 1"),
        ("cors", '{"a><b": 1}', "cannot have a member"),
        ("quota", '{"byte": 1}', "unknown field"),
    ]:
        page.goto(f"settings?bucket={bucket}&section={section}")
        propose(page, typed)
        expect(refusal(page)).to_contain_text(message)
        expect(document_field(page)).to_have_value(typed)
    locked = unique("locked")
    s3.create_bucket(Bucket=locked, ObjectLockEnabledForBucket=True)
    submit(page, locked, "versioning", {"Suspended": True})
    expect(refusal(page)).to_contain_text("Object Lock")


@pytest.mark.full
def test_operator_sets_a_quota_that_the_owner_can_only_see(page: Page, browsers: Browsers, server: DevServer) -> None:
    owner, bucket = server.user(), unique("bucket")
    client = server.client("s3", owner)
    client.create_bucket(Bucket=bucket)
    submit(page, bucket, "quota", {"Size": "1.5 KiB", "Bytes per second": "1.5 MiB"})
    save(page)
    with pytest.raises(ClientError, match="QuotaExceeded"):
        client.put_object(Bucket=bucket, Key="large", Body=bytes(1537))
    server.admin("bucket", "quota", bucket, "--clear")
    server.shell(shown_command(page))

    theirs = browsers.open(server, owner)
    theirs.goto(f"settings?bucket={bucket}&section=quota")
    expect(theirs.get_by_text("At most 1.5 KiB and 1.5 MiB per second.")).to_be_visible()
    expect(theirs.get_by_role("button", name="Review change")).to_have_count(0)


@pytest.mark.full
def test_lost_permission_is_neither_offered_nor_usable(
    browsers: Browsers, server: DevServer, s3: Any, bucket: str
) -> None:
    person = server.iam_user([{"Effect": "Allow", "Action": "s3:*BucketTagging", "Resource": "*"}])
    page = browsers.open(server, person)
    submit(page, bucket, "tags", {"Key": "mine"})
    expect(page.get_by_role("navigation", name="Settings").get_by_role("link")).to_have_text(["Tags"])
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutBucketTagging", "Resource": f"arn:aws:s3:::{bucket}"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": denial}))
    press(page, "Save")
    expect(refusal(page)).to_be_visible()
    expect(page.get_by_role("link", name="Add tag")).to_have_count(0)
    assert stored(s3, bucket, "tags") == {}
    for address in ("settings?section=quota&", "settings?section=cors&", "access?", "give-access?"):
        assert page.request.get(f"{address}bucket={bucket}").status == 403


@pytest.mark.full
def test_forms_work_without_scripts(browsers: Browsers, server: DevServer, s3: Any, bucket: str) -> None:
    page = browsers.open(server, server.root, java_script_enabled=False)
    submit(page, bucket, "cors", FORMS["cors"][0])
    save(page)
    assert stored(s3, bucket, "cors") == FORMS["cors"][1]


@pytest.mark.full
def test_reviews_are_accessible(page: Page, bucket: str) -> None:
    for section in ("events", "cors", "lifecycle"):
        submit(page, bucket, section, FORMS[section][0])
        expect(page.get_by_role("heading", name="Not saved yet")).to_be_focused()
        check_page(page)
    expect(review(page)).to_contain_text("start to disappear within seconds")
