"""Checks that no header, parameter or element in botocore's model of S3 is accepted without effect.

Each implemented operation has valid requests, whose documents must be read back as they were put. Every member that
these requests lack is then added on its own, mostly with a meaningless value. The server must refuse the request, or
respond or store differently. The argument is the text of OPERATIONS.md.
"""

import contextlib
import copy
import fnmatch
import json
import re
import secrets
import sys
from datetime import UTC, datetime, timedelta

import boto3
from botocore import xform_name
from botocore.config import Config
from botocore.exceptions import ClientError

CONFIG = Config(parameter_validation=False, response_checksum_validation="when_required", retries={"max_attempts": 0})
s3 = boto3.client("s3", "us-east-1", config=CONFIG)
BUCKET = f"members-{secrets.token_hex(8)}"
LOGS = f"{BUCKET}-logs"
OBJECT = {"Bucket": BUCKET, "Key": "a/key"}
PAST = datetime(2001, 1, 1, tzinfo=UTC)
FUTURE = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=2)

# Members whose effect does not show here, with the reasons.
EXEMPT = {
    "*.RequestPayer": "needs another account: bucket_switches.rs",
    "*.BypassGovernanceRetention": "needs a locked version: object_lock.rs",
    "*.BucketKeyEnabled": "needs SSE-KMS: raw_encryption.rs",
    "*.ConfirmRemoveSelfBucketAccess": "has an effect only in the dialect ceph",
    "*.DisplayName": "ignored by AWS too",
    "*.Grantee.*": "the type selects one element, as on AWS",
    "*.Token": "no token is needed to enable Object Lock",
    "*.UploadIdMarker": "needs a key marker: list_multipart_uploads.rs",
    "GetObjectAttributes.MaxParts": "a malformed value is ignored, as on AWS: object_attributes.rs",
    "ListBucket*Configurations.ContinuationToken": "these lists have only one page",
    "RenameObject.ClientToken": "needs a second request: rename_object.rs",
    "RestoreObject.RestoreRequest.Description": "has no effect on AWS either",
}
# Members that botocore fills in, or needs in order to build the request.
COMPUTED = {"ContentLength", "EncodingType"}
VOLATILE = {"ResponseMetadata", "LastModified", "CreationDate", "Initiated", "UploadId", "NextUploadIdMarker", "Body"}

TAG = {"Key": "k", "Value": "v"}
GRANT = {"Grantee": {"Type": "Group", "URI": "http://acs.amazonaws.com/groups/s3/LogDelivery"}, "Permission": "READ"}
SIZES = {"ObjectSizeGreaterThan": 1, "ObjectSizeLessThan": 9}
AGE = {"NoncurrentDays": 40, "NewerNoncurrentVersions": 2}
COLD = {"StorageClass": "GLACIER"}


def lifecycle_rules():
    filters = [{}, {"Prefix": ""}, {"Tag": TAG}, {"And": {"Prefix": "p", "Tags": [TAG], **SIZES}}]
    rules = [{"Filter": one, "Expiration": {"Days": 1}} for one in filters + [dict([size]) for size in SIZES.items()]]
    actions = [
        {"Expiration": {"Date": FUTURE}},
        {"Expiration": {"ExpiredObjectDeleteMarker": False}},
        {"Transitions": [{"Days": 0, **COLD}], "NoncurrentVersionTransitions": [AGE | COLD]},
        {"Transitions": [{"Date": FUTURE, **COLD}], "NoncurrentVersionExpiration": AGE},
        {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}},
    ]
    rules += [{"Filter": {}, **action} for action in actions] + [{"Prefix": "p", **actions[0]}]
    return [{"Rules": [{"ID": "rule", "Status": "Disabled", **rule}]} for rule in rules]


def notification(kind, service, name):
    rules = [{"Name": "Prefix", "Value": "a+b"}, {"Name": "Suffix", "Value": ".c"}]
    rule = {
        "Id": "rule",
        f"{kind}Arn": f"arn:aws:{service}:us-east-1:000000000000:{name}",
        "Events": ["s3:ObjectRemoved:*", "s3:ObjectCreated:Put"],
        "Filter": {"Key": {"FilterRules": rules}},
    }
    return {f"{kind}Configurations": [rule]}


def documents():
    """Returns valid documents by operation."""
    owner = {"ID": s3.list_buckets()["Owner"]["ID"]}
    own = {"Grantee": {"Type": "CanonicalUser", **owner}, "Permission": "FULL_CONTROL"}
    acls = [{"Owner": owner, "Grants": grants} for grants in ([own, GRANT], [GRANT, own])]
    logging = {"TargetBucket": LOGS, "TargetPrefix": "", "TargetGrants": [GRANT]}
    formats = [{"SimplePrefix": {}}, {"PartitionedPrefix": {"PartitionDateSource": "EventTime"}}]
    encryption = {
        "ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"},
        "BucketKeyEnabled": True,
        "BlockedEncryptionTypes": {"EncryptionType": ["NONE"]},
    }
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{BUCKET}/x"}
    blocks = ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"]
    receivers = [("Queue", "sqs", "q"), ("Topic", "sns", "t"), ("LambdaFunction", "lambda", "function:f")]
    return {
        "CreateBucket": [{"Tags": [TAG]}],
        "DeleteObjects": [{"Objects": [{"Key": OBJECT["Key"]}]}],
        "CompleteMultipartUpload": [{"Parts": [{"PartNumber": 1, "ETag": "d41d8cd98f00b204e9800998ecf8427e"}]}],
        "RestoreObject": [{"Days": 1}],
        "PutBucketAccelerateConfiguration": [{"Status": "Suspended"}],
        "PutBucketAcl": acls,
        "PutObjectAcl": acls,
        "PutBucketCors": [{"CORSRules": [{"AllowedMethods": ["PUT", "GET"], "AllowedOrigins": ["https://B", "*"]}]}],
        "PutBucketEncryption": [{"Rules": [encryption]}],
        "PutBucketLifecycleConfiguration": lifecycle_rules(),
        "PutBucketLogging": [{"LoggingEnabled": logging | {"TargetObjectKeyFormat": one}} for one in formats],
        "PutBucketMetricsConfiguration": [{"Id": "id", "Filter": {"Prefix": "p"}}, {"Id": "id"}],
        "PutBucketNotificationConfiguration": [notification(*receiver) for receiver in receivers],
        "PutBucketOwnershipControls": [{"Rules": [{"ObjectOwnership": "BucketOwnerPreferred"}]}],
        "PutBucketPolicy": [json.dumps({"Version": "2012-10-17", "Statement": [denial]})],
        "PutBucketReplication": [
            {
                "Role": "arn:aws:iam::000000000000:role/copies",
                "Rules": [
                    {
                        "ID": "rule",
                        "Priority": 1,
                        "Status": "Disabled",
                        "Filter": {"And": {"Prefix": "p", "Tags": [TAG]}},
                        "DeleteMarkerReplication": {"Status": "Disabled"},
                        "Destination": {"Bucket": f"arn:aws:s3:::{LOGS}"},
                    }
                ],
            }
        ],
        "PutBucketRequestPayment": [{"Payer": "Requester"}],
        "PutBucketTagging": [{"TagSet": [TAG]}],
        "PutObjectTagging": [{"TagSet": [TAG]}],
        "PutBucketVersioning": [{"Status": "Suspended"}, {"Status": "Enabled", "MFADelete": "Disabled"}],
        "PutBucketWebsite": [
            {"RedirectAllRequestsTo": {"HostName": "example.com"}},
            {"IndexDocument": {"Suffix": "i"}, "RoutingRules": [{"Redirect": {"Protocol": "https"}}]},
        ],
        "PutObjectLegalHold": [{"Status": "OFF"}],
        "PutObjectLockConfiguration": [
            {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", unit: 1}}}
            for unit in ("Days", "Years")
        ],
        "PutObjectRetention": [{"Mode": "GOVERNANCE", "RetainUntilDate": FUTURE}],
        "PutPublicAccessBlock": [{name: name == chosen for name in blocks} for chosen in blocks],
    }


def stable(value):
    """Removes the fields that differ between equal requests."""
    if isinstance(value, dict):
        return {name: stable(one) for name, one in value.items() if name not in VOLATILE | {"VersionId"}}
    return [stable(one) for one in value] if isinstance(value, list) else value


def call(name, **request):
    """Returns the response, or the code of the error."""
    try:
        return stable(getattr(s3, xform_name(name))(**request))
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] not in (500, 503), (request, error)
        return error.response["Error"]["Code"]


def remove(bucket):
    with contextlib.suppress(s3.exceptions.NoSuchBucket):
        for row in s3.list_object_versions(Bucket=bucket).get("Versions", []):
            s3.delete_object(Bucket=bucket, Key=row["Key"], VersionId=row["VersionId"], BypassGovernanceRetention=True)
        s3.delete_bucket(Bucket=bucket)


class Trial:
    """Sends requests of one operation, each to a bucket in the same state."""

    def __init__(self, model):
        self.name, self.shape, self.is_read = model.name, model.input_shape, model.http["method"] in ("GET", "HEAD")
        self.payload = self.shape.serialization.get("payload")
        self.is_setting = self.name.startswith("Put") and self.name != "PutObject"
        self.required, self.is_first = None, True

    def prepare(self):
        """Restores the state, and returns the members that all requests have."""
        is_locked = bool(re.search("Lock|LegalHold|Retention|Replication", self.name))
        needs_bucket = self.is_first or self.name in ("CreateBucket", "DeleteBucket", "PutBucketVersioning")
        self.is_first = False
        if needs_bucket:
            remove(BUCKET)
        if self.name == "CreateBucket":
            return {"Bucket": BUCKET}
        if needs_bucket:
            s3.create_bucket(Bucket=BUCKET, ObjectOwnership="ObjectWriter", ObjectLockEnabledForBucket=is_locked)
        values = OBJECT | {"Id": "id", "PartNumber": 1, "CopySource": OBJECT, "ObjectAttributes": ["ETag"]}
        if self.name == "RenameObject":
            values["RenameSource"] = "source"
            s3.put_object(Bucket=BUCKET, Key="source")
        if "Metrics" in self.name:
            s3.put_bucket_metrics_configuration(Bucket=BUCKET, Id="id", MetricsConfiguration={"Id": "id"})
        if "Bucket" not in self.name:
            s3.put_object(**OBJECT, Body=b"content", **COLD)
        if re.search("Upload|Parts", self.name):
            values["UploadId"] = s3.create_multipart_upload(**OBJECT)["UploadId"]
            s3.upload_part(**OBJECT, UploadId=values["UploadId"], PartNumber=1)
        further = {
            "CopyObject": {"MetadataDirective": "REPLACE", "TaggingDirective": "REPLACE"},
            "ListBuckets": {"Prefix": BUCKET},
            "PutBucketNotificationConfiguration": {"SkipDestinationValidation": True},
        }
        return {name: values[name] for name in self.shape.required_members if name in values} | further.get(
            self.name, {}
        )

    def send(self, members):
        """Returns the code of the error, or the response with what the request has stored."""
        self.required = self.required or self.prepare()
        request = copy.deepcopy(self.required | members)
        response = call(self.name, **request)
        if isinstance(response, str) or self.is_read:
            return response
        self.required = None
        if self.is_setting:
            return response, self.read_back(request)
        if self.name == "CreateBucket":
            return response, call("GetBucketVersioning", Bucket=BUCKET)
        if self.name == "CreateMultipartUpload" and "ChecksumAlgorithm" not in response:
            upload = OBJECT | {"UploadId": s3.list_multipart_uploads(Bucket=BUCKET)["Uploads"][-1]["UploadId"]}
            part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1)["ETag"]}
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
        return response, call("HeadObject", **OBJECT), call("GetObjectTagging", **OBJECT)

    def read_back(self, request):
        names = {name: request[name] for name in (*OBJECT, "Id") if name in request}
        stored = call("Get" + self.name.removeprefix("Put"), **names)
        stored.pop("TransitionDefaultMinimumObjectSize", None)
        stored = stored.get(self.payload, stored)
        assert stored == request[self.payload], f"{self.name}: put {request[self.payload]}, read {stored}"
        return stored


def sample(name, shape):
    """Returns a value for a member. It is meaningless, unless the server may ignore meaningless values."""
    match shape.type_name:
        case "structure":
            return {name: sample(name, member) for name, member in shape.members.items()}
        case "list":
            return [sample(name, shape.member)]
        case "map":
            return {"name": "value"}
        case "timestamp":
            return PAST
        case "boolean":
            return True
        case "integer" | "long":
            return -7 if "Part" in name else 1
    meaningful = {"Range": "bytes=1-2", "ChecksumMode": "ENABLED", "ChecksumAlgorithm": "SHA1"}
    return "*" if name.endswith("IfNoneMatch") else meaningful.get(name, "other")


def variants(shape, value, path):
    """Yields the path of each member, and `value` with that member added; None if `value` has the member."""
    if shape.type_name == "list":
        for inner, changed in variants(shape.member, value[0], path):
            yield inner, changed and [changed, *value[1:]]
    elif shape.type_name == "structure":
        for name, member in shape.members.items():
            yield f"{path}.{name}", None if name in value else value | {name: sample(name, member)}
            if name in value:
                for inner, changed in variants(member, value[name], f"{path}.{name}"):
                    yield inner, changed and value | {name: changed}


def check(trial, valid):
    """Yields the path of each added member, and whether it has an effect."""
    requests = [{trial.payload: document} for document in valid] or [{}]
    trial.required = trial.prepare()
    seen = {f"{trial.name}.{name}" for name in trial.required.keys() | COMPUTED}
    seen |= {path for one in requests for path, changed in variants(trial.shape, one, trial.name) if not changed}
    usual = [trial.send(request) for request in requests]
    assert trial.is_read or not any(isinstance(result, str) for result in usual), (trial.name, usual)
    assert trial.send(requests[0]) == usual[0], f"{trial.name} is not repeatable"
    for request, result in zip(requests, usual, strict=True):
        for path, changed in variants(trial.shape, request, trial.name):
            if path in seen or any(fnmatch.fnmatchcase(path, pattern) for pattern in EXEMPT):
                continue
            seen.add(path)
            if path.endswith("IfModifiedSince"):
                trial.required = trial.prepare()
                changed[path.partition(".")[2]] = s3.head_object(**OBJECT)["LastModified"]
            yield path, trial.send(changed) != result


def damage_sha1(request, **_):
    """Replaces the checksum that `ChecksumAlgorithm` has selected, so that its verification shows."""
    if "x-amz-checksum-sha1" in request.headers:
        request.headers.replace_header("x-amz-checksum-sha1", "A" * 27 + "=")


def main():
    s3.meta.events.register("before-sign.s3", damage_sha1)
    service, valid, results = s3.meta.service_model, documents(), {}
    s3.create_bucket(Bucket=LOGS, ObjectOwnership="ObjectWriter")
    s3.put_bucket_versioning(Bucket=LOGS, VersioningConfiguration={"Status": "Enabled"})
    for name in service.operation_names:
        if f"| {name} |" in sys.argv[1]:
            results.update(check(Trial(service.operation_model(name)), valid.get(name, [])))
    remove(BUCKET)
    remove(LOGS)
    ignored = [path for path, has_effect in results.items() if not has_effect]
    print(f"{len(results)} members")
    assert len(results) > 300 and not ignored, f"accepted without effect: {ignored}"


main()
