//! Conformance tests, one module per operation, linked into one binary.
//!
//! Modules without a prefix use the AWS SDK; `raw_…` modules build their HTTP requests themselves.

#![expect(
    clippy::disallowed_methods,
    reason = "tests run on real clocks, and their tasks end with their runtime"
)]

mod encryption_requests;
mod rename_object;
mod request_members;
mod samples;
mod upload_requests;

mod abort_multipart_upload;
mod atomicity;
mod bucket_acl;
mod bucket_cors;
mod bucket_defaults;
mod bucket_lifecycle;
mod bucket_metrics;
mod bucket_ownership_controls;
mod bucket_policy;
mod bucket_policy_status;
mod bucket_switches;
mod bucket_tagging;
mod checksums;
mod complete_multipart_upload;
mod complete_multipart_upload_conditions;
mod copy_object;
mod create_bucket;
mod create_bucket_tags;
mod create_multipart_upload;
mod delete_bucket;
mod delete_conditions;
mod delete_object;
mod delete_objects;
mod delete_objects_versions;
mod documented_errors;
mod get_bucket_location;
mod get_object;
mod get_object_conditions;
mod get_object_range;
mod head_bucket;
mod head_object;
mod https;
mod list_buckets;
mod list_edge_cases;
mod list_multipart_uploads;
mod list_object_versions;
mod list_objects;
mod list_objects_v2;
mod list_parts;
mod object_acl;
mod object_attributes;
mod object_lock;
mod object_tagging;
mod object_versions;
mod presigned;
mod public_access_block;
mod put_object;
mod put_object_conditions;
mod upload_part;
mod upload_part_copy;
mod version_edge_cases;
mod versioning;
mod website_redirect;

mod raw_addressing;
mod raw_authentication;
mod raw_body;
mod raw_bucket_encryption;
mod raw_chunked;
mod raw_copies;
mod raw_dialect;
mod raw_encryption;
mod raw_expect;
mod raw_forms;
mod raw_header_case;
mod raw_headers;
mod raw_hints;
mod raw_keys;
mod raw_limits;
mod raw_newer_operations;
mod raw_not_implemented;
mod raw_parity;
mod raw_presigned;
mod raw_presigned_headers;
mod raw_recorded;
mod raw_resource_tags;
mod raw_responses;
mod raw_signature_two;
mod raw_slow;
mod raw_storage_classes;
mod raw_upload_checksums;
mod raw_uploads;
mod raw_xml;
