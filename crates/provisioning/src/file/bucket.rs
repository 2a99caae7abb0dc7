//! Reads a bucket of a provisioning file.

use cairn_access_admin::buckets::QuotaLimits;
use cairn_config::toml_file::Mistake;
use cairn_config::values::{self, Parsed, is_none, quota_limit, rate_limit};
use cairn_policy::CannedPolicy;
use cairn_policy::policy::{Attachment, mistakes_in};
use cairn_runtime::text;
use cairn_s3::dialect::Dialect;
use cairn_types::name::BucketName;

use crate::conflict::Conflict;
use crate::declaration::Declaration;
use crate::declaration::bucket::{
    BucketSpec, CorsRule, ExpiryRule, LockSpec, PolicySpec, RetentionSpec, VersioningSpec,
    WebsiteSpec,
};
use crate::document::{Entry, Field, Fields, Node, Schema, Value};

pub(super) const SCHEMA: Schema = Schema {
    subject: "a bucket",
    keys: &[
        "name",
        "owner",
        "versioning",
        "lock",
        "policy",
        "cors",
        "tags",
        "quota",
        "website",
        "expiry",
        "absent",
    ],
    aliases: &[("object_lock", "lock"), ("lifecycle", "expiry")],
};

const RETENTION: Schema = Schema {
    subject: "a lock",
    keys: &["mode", "days", "years"],
    aliases: &[],
};

const CORS_RULE: Schema = Schema {
    subject: "a CORS rule",
    keys: &[
        "allowed_origins",
        "allowed_methods",
        "allowed_headers",
        "expose_headers",
        "max_age_seconds",
        "id",
    ],
    aliases: &[
        ("origins", "allowed_origins"),
        ("methods", "allowed_methods"),
        ("headers", "allowed_headers"),
    ],
};

const EXPIRY_RULE: Schema = Schema {
    subject: "an expiry rule",
    keys: &[
        "prefix",
        "days",
        "noncurrent_days",
        "keep_versions",
        "upload_days",
    ],
    aliases: &[],
};

const QUOTA: Schema = Schema {
    subject: "a quota",
    keys: &["bytes", "objects", "requests_per_second"],
    aliases: &[("size", "bytes")],
};

const WEBSITE: Schema = Schema {
    subject: "a website",
    keys: &["index", "error", "single_page", "redirect"],
    aliases: &[("index_document", "index"), ("error_document", "error")],
};

/// Converts the short form of a bucket, which is only its name, to a table. Other values are not changed.
pub(super) fn as_table(node: &Node) -> Node {
    let Value::Text(_) = node.value else {
        return node.clone();
    };
    let name = Entry {
        key: "name".into(),
        position: node.position,
        node: node.clone(),
    };
    Node {
        position: node.position,
        value: Value::Table([name].into()),
    }
}

pub(super) fn read(
    fields: &Fields<'_>,
    dialect: Dialect,
    warnings: &mut Vec<Mistake>,
) -> Result<Declaration, Mistake> {
    let name = fields.required("name")?.word()?;
    let mut spec = BucketSpec {
        name: name.to_owned(),
        ..BucketSpec::default()
    };
    spec.check(dialect)
        .map_err(|error| fields.mistake(Some("name"), format!("{error}; found {name:?}")))?;
    if fields.optional("absent", Field::boolean)? == Some(true) {
        return Ok(Declaration::AbsentBucket(spec.name));
    }
    spec.owner = fields.optional("owner", Field::word)?.map(str::to_owned);
    spec.versioning = fields.optional("versioning", |field| field.parse(versioning))?;
    spec.lock = fields.optional("lock", lock)?;
    spec.policy = fields.optional("policy", policy)?;
    spec.cors = fields.optional("cors", cors)?;
    spec.tags = fields.optional("tags", tags)?;
    spec.quota = fields.optional("quota", quota)?;
    spec.website = fields.optional("website", website)?;
    spec.expiry = fields.optional("expiry", |field| expiry(field, warnings))?;
    spec.check(dialect)
        .map_err(|conflict| mistake(fields, &conflict))?;
    if let (Some(PolicySpec::Json(json)), Ok(name)) = (&spec.policy, &BucketName::parse(name)) {
        let found = mistakes_in(json.as_bytes(), Attachment::Bucket { name, is_lax: true });
        warnings.extend(
            found
                .iter()
                .map(|one| fields.mistake(Some("policy"), one.to_string())),
        );
    }
    // `cairn admin bucket public` opens only downloads, so the word may promise less than it gives here.
    if matches!(spec.policy, Some(PolicySpec::Canned(CannedPolicy::Public))) {
        let warning =
            "public also lets everybody upload and delete: for reading only, write download";
        warnings.push(fields.mistake(Some("policy"), warning.to_owned()));
    }
    Ok(Declaration::Bucket(Box::new(spec)))
}

fn mistake(fields: &Fields<'_>, conflict: &Conflict) -> Mistake {
    match conflict.key.as_deref() {
        Some(key) => fields.mistake(Some(key), format!("{key}: {conflict}")),
        None => fields.mistake(None, conflict.to_string()),
    }
}

/// Parses a boolean, also in the words of the S3 API.
fn switch(typed: &str) -> Option<bool> {
    match typed.to_ascii_lowercase().as_str() {
        "enabled" => Some(true),
        "disabled" | "none" => Some(false),
        _ => values::boolean(typed).ok(),
    }
}

fn versioning(typed: &str) -> Parsed<VersioningSpec> {
    match switch(typed) {
        Some(true) => Ok(VersioningSpec::Enabled),
        Some(false) => Ok(VersioningSpec::Off),
        None if typed.eq_ignore_ascii_case("suspended") => Ok(VersioningSpec::Suspended),
        None => Err("true, false or suspended"),
    }
}

fn lock(field: Field<'_>) -> Result<LockSpec, Mistake> {
    let Value::Table(_) = field.node.value else {
        return field.parse(|typed| match switch(typed) {
            Some(true) => Ok(LockSpec::On(None)),
            Some(false) => Ok(LockSpec::Off),
            None => Err("true, false, or a table with mode and either days or years"),
        });
    };
    let fields = RETENTION.read(field.node)?;
    let count = |field: Field<'_>| field.parse(values::count);
    Ok(LockSpec::On(Some(RetentionSpec {
        mode: fields.required("mode")?.word()?.to_owned(),
        days: fields.optional("days", count)?,
        years: fields.optional("years", count)?,
    })))
}

fn policy(field: Field<'_>) -> Result<PolicySpec, Mistake> {
    if let Value::Table(_) = field.node.value {
        return Ok(PolicySpec::Json(field.node.to_json()));
    }
    // The text is trimmed, because TOML and YAML differ in the line ends that they keep around a long text.
    let typed = text::trim(field.text()?);
    if typed.starts_with('{') {
        return Ok(PolicySpec::Json(typed.to_owned()));
    }
    field.parse(|typed| {
        let canned = CannedPolicy::parse(typed).map(PolicySpec::Canned);
        canned.ok_or("none, download, upload, public, or a policy as JSON text or as a table")
    })
}

fn cors(field: Field<'_>) -> Result<Vec<CorsRule>, Mistake> {
    match &field.node.value {
        Value::List(rules) => rules.iter().map(cors_rule).collect(),
        Value::Table(_) => Ok(vec![cors_rule(field.node)?]),
        Value::Text(typed) if is_none(typed) => Ok(Vec::new()),
        Value::Text(_) | Value::Null => Err(field.mistake(
            "must be none, or a list of rules that each have allowed_origins and allowed_methods",
        )),
    }
}

fn cors_rule(node: &Node) -> Result<CorsRule, Mistake> {
    let fields = CORS_RULE.read(node)?;
    let list = |field: Field<'_>| -> Result<Vec<String>, Mistake> {
        Ok(field.words()?.into_iter().map(str::to_owned).collect())
    };
    let rule = CorsRule {
        id: fields.optional("id", Field::word)?.map(str::to_owned),
        allowed_origins: list(fields.required("allowed_origins")?)?,
        allowed_methods: list(fields.required("allowed_methods")?)?,
        allowed_headers: fields
            .optional("allowed_headers", list)?
            .unwrap_or_default(),
        expose_headers: fields.optional("expose_headers", list)?.unwrap_or_default(),
        max_age_seconds: fields.optional("max_age_seconds", small_count)?,
    };
    rule.check()
        .map_err(|conflict| mistake(&fields, &conflict))?;
    Ok(rule)
}

fn expiry(field: Field<'_>, warnings: &mut Vec<Mistake>) -> Result<Vec<ExpiryRule>, Mistake> {
    match &field.node.value {
        Value::List(rules) => rules
            .iter()
            .map(|rule| expiry_rule(rule, warnings))
            .collect(),
        Value::Table(_) => Ok(vec![expiry_rule(field.node, warnings)?]),
        Value::Text(typed) if is_none(typed) => Ok(Vec::new()),
        Value::Text(_) | Value::Null => Err(field.mistake(
            "must be none, or a list of rules that each have days, noncurrent_days or upload_days",
        )),
    }
}

fn expiry_rule(node: &Node, warnings: &mut Vec<Mistake>) -> Result<ExpiryRule, Mistake> {
    let fields = EXPIRY_RULE.read(node)?;
    let prefix = fields.optional("prefix", Field::text)?;
    let rule = ExpiryRule {
        prefix: prefix.unwrap_or_default().to_owned(),
        days: fields.optional("days", small_count)?,
        noncurrent_days: fields.optional("noncurrent_days", small_count)?,
        keep_versions: fields.optional("keep_versions", small_count)?,
        upload_days: fields.optional("upload_days", small_count)?,
    };
    rule.check()
        .map_err(|conflict| mistake(&fields, &conflict))?;
    let warning = cairn_config::prefix::warning(&rule.prefix);
    warnings.extend(warning.map(|warning| fields.mistake(Some("prefix"), warning)));
    Ok(rule)
}

fn small_count(field: Field<'_>) -> Result<u32, Mistake> {
    field.parse(|typed| u32::try_from(values::count(typed)?).map_err(|_| "at most 4294967295"))
}

fn website(field: Field<'_>) -> Result<WebsiteSpec, Mistake> {
    let pages = |index: Option<&str>, error: Option<&str>, single_page| WebsiteSpec::Pages {
        index: index.unwrap_or("index.html").to_owned(),
        error: error.map(str::to_owned),
        single_page,
    };
    let Value::Table(_) = field.node.value else {
        let expected = "true, none, or a table with index, error and single_page, or with redirect";
        let is_on = field.parse(|typed| switch(typed).ok_or(expected))?;
        return Ok(if is_on {
            pages(None, None, false)
        } else {
            WebsiteSpec::Off
        });
    };
    let fields = WEBSITE.read(field.node)?;
    let index = fields.optional("index", Field::word)?;
    let error = fields.optional("error", Field::word)?;
    let single_page = fields.optional("single_page", Field::boolean)? == Some(true);
    match fields.optional("redirect", Field::word)? {
        None => Ok(pages(index, error, single_page)),
        Some(_) if index.or(error).is_some() || single_page => {
            Err(field.mistake("cannot have index, error or single_page together with redirect"))
        }
        Some(target) => Ok(WebsiteSpec::Redirect(target.to_owned())),
    }
}

fn tags(field: Field<'_>) -> Result<Vec<(String, String)>, Mistake> {
    let tag = |entry: &Entry| match &entry.node.value {
        Value::Text(value) => Ok((entry.key.to_string(), value.to_string())),
        _ => Err(Mistake {
            position: entry.position,
            reason: format!(
                "the value of the tag {:?} must be a text: write \"\" for an empty value, and put a key with a dot in quotes",
                entry.key
            ),
        }),
    };
    match &field.node.value {
        Value::Table(entries) => entries.iter().map(tag).collect(),
        Value::List(items) if items.is_empty() => Ok(Vec::new()),
        Value::Text(typed) if is_none(typed) => Ok(Vec::new()),
        _ => Err(field.mistake("must be none, or a table with the key and the value of each tag")),
    }
}

pub(super) fn quota(field: Field<'_>) -> Result<QuotaLimits, Mistake> {
    let bytes = |field: Field<'_>| field.parse(|typed| quota_limit(typed, values::size));
    let objects = |field: Field<'_>| field.parse(|typed| quota_limit(typed, values::count));
    let Value::Table(_) = field.node.value else {
        return Ok(QuotaLimits {
            bytes: bytes(field)?,
            ..QuotaLimits::default()
        });
    };
    let fields = QUOTA.read(field.node)?;
    Ok(QuotaLimits {
        bytes: fields.optional("bytes", bytes)?.flatten(),
        objects: fields.optional("objects", objects)?.flatten(),
        requests_per_second: fields
            .optional("requests_per_second", |field| field.parse(rate_limit))?
            .flatten(),
    })
}
