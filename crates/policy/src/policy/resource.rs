//! Resources that policy statements name.

use cairn_types::name::BucketName;

use crate::arn::{self, Convention, DEFAULT_ACCOUNT};
use crate::context::{Context, KeySource};
use crate::resource::{Resource, ResourceKind};

use super::error::PolicyError;
use super::pattern::{Case, Pattern, PatternSyntax, split_arn};
use super::vocabulary::Target;

/// Pattern of a `Resource` or `NotResource` element. Each field of the ARN is matched separately, so a
/// wildcard can match a colon only within the last field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ResourcePattern {
    /// `*`: all resources, whatever the service.
    Everything,
    /// `arn:partition:service:region:account:path`.
    Arn {
        head: Box<[Pattern; 4]>,
        path: Pattern,
    },
}

const PARTITIONS: [&str; 3] = ["aws", "aws-cn", "aws-us-gov"];

/// Resources that a policy may name.
#[derive(Debug, Clone, Copy)]
pub(super) enum ResourceScope<'a> {
    /// A bucket and its objects.
    Bucket(&'a BucketName),
    /// All resources of S3.
    AnyOfS3,
    /// All resources of all services.
    Any,
}

impl ResourcePattern {
    /// Parses one resource.
    ///
    /// Source: AWS, "IAM JSON policy elements: Resource"; "Policy resources for Amazon S3".
    pub(super) fn parse(
        text: &str,
        syntax: PatternSyntax,
        scope: ResourceScope<'_>,
    ) -> Result<Self, PolicyError> {
        if text == "*" {
            return match scope {
                ResourceScope::Bucket(_) => Err(PolicyError::Resource),
                ResourceScope::AnyOfS3 | ResourceScope::Any => Ok(Self::Everything),
            };
        }
        let mut parts: Vec<&str> = match scope {
            ResourceScope::Any if syntax.has_variables => split_arn(text),
            _ => text.splitn(6, ':').collect(),
        };
        // AWS completes a short ARN, such as `arn:aws:kms:*`, in an identity policy.
        if matches!(scope, ResourceScope::Any) && matches!(parts.as_slice(), [_, _, _, .., "*"]) {
            parts.resize(6, "*");
        }
        let &["arn", partition, service, region, account, path] = parts.as_slice() else {
            return Err(PolicyError::Resource);
        };
        let is_allowed = match scope {
            ResourceScope::Bucket(bucket) => {
                let is_plain = PARTITIONS.contains(&partition);
                let is_s3 = service == "s3" && region.is_empty() && account.is_empty();
                is_plain && is_s3 && is_within(bucket.as_str(), path)
            }
            ResourceScope::AnyOfS3 => service == "s3",
            ResourceScope::Any => !service.is_empty(),
        };
        if !is_allowed || partition.is_empty() || path.is_empty() {
            return Err(PolicyError::Resource);
        }
        let read = |part| Pattern::parse(part, syntax);
        Ok(Self::Arn {
            head: Box::new([read(partition), read(service), read(region), read(account)]),
            path: read(path),
        })
    }

    /// Whether the pattern matches a resource. `tenant` is the account field of its ARN, usually empty.
    /// `None` if a variable cannot be replaced.
    pub(super) fn matches(
        &self,
        resource: Resource<'_>,
        tenant: &str,
        context: &dyn KeySource,
    ) -> Option<bool> {
        let Self::Arn { head, path } = self else {
            return Some(true);
        };
        let [partition, service, region, account] = &**head;
        let fits = |pattern: &Pattern, text: &str| pattern.matches(text, context, Case::Sensitive);
        // Partitions are interchangeable: a policy written for a region in China also applies here.
        let mut has_partition = false;
        for name in PARTITIONS {
            has_partition = has_partition || fits(partition, name)?;
        }
        let Resource::Arn(text) = resource else {
            let is_s3 = fits(service, "s3")? && fits(region, "")? && fits(account, tenant)?;
            return Some(has_partition && is_s3 && fits(path, &resource.name())?);
        };
        let Some([_, _, its_service, its_region, its_account, name]) = arn::fields(text) else {
            return Some(false);
        };
        let has_account = match Convention::of_account_field(its_account) {
            Some(_) => fits(account, DEFAULT_ACCOUNT)? || fits(account, "")?,
            None => fits(account, its_account)?,
        };
        let has_service = fits(service, its_service)? && fits(region, its_region)?;
        Some(has_partition && has_service && has_account && fits(path, name)?)
    }

    /// Returns the patterns of all fields.
    pub(super) fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        let fields = match self {
            Self::Everything => None,
            Self::Arn { head, path } => Some(head.iter().chain([path])),
        };
        fields.into_iter().flatten()
    }

    /// Returns the condition keys that the path uses as variables.
    pub(super) fn variables(&self) -> impl Iterator<Item = &str> {
        let path = match self {
            Self::Everything => None,
            Self::Arn { path, .. } => Some(path),
        };
        path.into_iter().flat_map(Pattern::variables)
    }

    /// Whether the pattern may match a resource of this kind. Unlike [`Self::can_match`], which follows the rules of
    /// S3, this is `false` only if no request can match.
    pub(super) fn may_match(&self, target: Target) -> bool {
        let Self::Arn { head, path } = self else {
            return true;
        };
        let [partition, service, region, _] = &**head;
        let is_variable = |pattern: &Pattern| pattern.variables().next().is_some();
        let fits = |pattern: &Pattern, text: &str| {
            is_variable(pattern)
                || pattern.matches(text, &Context::new(), Case::Sensitive) == Some(true)
        };
        let is_s3 = PARTITIONS.iter().any(|name| fits(partition, name))
            && fits(service, "s3")
            && fits(region, "");
        let source = path.source();
        match target {
            Target::Bucket => is_s3 && (is_variable(path) || !source.contains('/')),
            Target::Object => {
                let names_key = |(bucket, key): (&str, &str)| !bucket.is_empty() && !key.is_empty();
                is_s3 && (!path.is_constant() || source.split_once('/').is_some_and(names_key))
            }
            Target::AllBuckets => is_s3 && fits(path, "*"),
            Target::OtherService => service.source() != "s3",
            Target::Unknown => true,
        }
    }

    /// Whether the pattern can match a resource of this kind.
    pub(super) fn can_match(&self, kind: ResourceKind) -> bool {
        let Self::Arn { path, .. } = self else {
            return true;
        };
        let path = path.source();
        match kind {
            ResourceKind::Bucket => !path.contains('/'),
            ResourceKind::Object => path.contains(['/', '*']),
        }
    }
}

/// Whether the path of an ARN refers to this bucket or its objects. The accepted forms are `bucket`,
/// `bucket/…` and `bucket*…`.
fn is_within(bucket: &str, path: &str) -> bool {
    match path.strip_prefix(bucket) {
        Some(rest) => rest.is_empty() || rest.starts_with(['/', '*']),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Context;
    use cairn_types::name::ObjectKey;

    const SYNTAX: PatternSyntax = PatternSyntax {
        has_wildcards: true,
        has_variables: true,
    };

    fn bucket(name: &str) -> BucketName {
        BucketName::parse(name).unwrap()
    }

    fn is_about(pattern: &str, name: &str, key: Option<&str>, tenant: &str) -> Option<bool> {
        let name = bucket(name);
        let key = key.map(|key| ObjectKey::parse(key).unwrap());
        let resource = match &key {
            Some(key) => Resource::Object(&name, key),
            None => Resource::Bucket(&name),
        };
        ResourcePattern::parse(pattern, SYNTAX, ResourceScope::Any)
            .unwrap()
            .matches(resource, tenant, &Context::new())
    }

    #[test]
    fn bucket_policy_names_only_its_own_bucket() {
        let parse =
            |text| ResourcePattern::parse(text, SYNTAX, ResourceScope::Bucket(&bucket("photos")));
        for good in [
            "arn:aws:s3:::photos",
            "arn:aws:s3:::photos/*",
            "arn:aws:s3:::photos/a:b/${aws:username}/*",
            "arn:aws:s3:::photos*",
            "arn:aws-cn:s3:::photos/",
        ] {
            assert!(parse(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "*",
            "photos",
            "photos/*",
            "arn:aws:s3:::*",
            "arn:aws:s3:::photos2/*",
            "arn:aws:s3:::photo*",
            "arn:aws:s3:::",
            "arn:aws:s3:::other",
            "arn:aws:iam::1:user/a",
            "arn:aws:s3:us-east-1::photos",
            "arn:aws:s3::123456789012:photos",
            "arn:aws:s3::photos",
            "arn::s3:::photos",
            "arn:aws:s3:::${aws:x}",
        ] {
            assert_eq!(parse(bad), Err(PolicyError::Resource), "{bad}");
        }
    }

    #[test]
    fn identity_and_lax_bucket_policies_name_other_resources() {
        let parse = |text, scope| ResourcePattern::parse(text, SYNTAX, scope).is_ok();
        for text in [
            "*",
            "arn:aws:s3:::*",
            "arn:aws:s3::*:photos",
            "arn:aws:s3:::other",
        ] {
            assert!(
                parse(text, ResourceScope::AnyOfS3) && parse(text, ResourceScope::Any),
                "{text}"
            );
        }
        assert!(!parse("arn:aws:sqs:::queue", ResourceScope::AnyOfS3));
        assert!(parse("arn:aws:sqs:::queue", ResourceScope::Any));
        assert!(!parse("queue", ResourceScope::Any));
    }

    #[test]
    fn patterns_distinguish_buckets_and_objects() {
        let photos = "photos";
        for (pattern, key, expected) in [
            ("*", None, true),
            ("arn:aws:s3:::photos", None, true),
            ("arn:aws:s3:::photos", Some("a"), false),
            ("arn:aws:s3:::photos/*", None, false),
            ("arn:aws:s3:::photos/*", Some("a/b:c"), true),
            ("arn:aws:s3:::photos/a?c", Some("abc"), true),
            ("arn:aws:s3:::*", Some("x"), true),
            ("arn:*:s3:::photos/*", Some("x"), true),
            ("arn:aws:s*:::photos/*", Some("x"), true),
            ("arn:aws:sqs:::photos/*", Some("x"), false),
            ("arn:aws:s3:eu::photos/*", Some("x"), false),
            ("arn:aws:s3:::Photos", None, false),
        ] {
            assert_eq!(
                is_about(pattern, photos, key, ""),
                Some(expected),
                "{pattern} {key:?}"
            );
        }
        assert_eq!(
            is_about("arn:aws:s3:::photos/${aws:username}", photos, Some("x"), ""),
            None
        );
    }

    #[test]
    fn tenant_is_the_account_field_of_the_arn() {
        assert_eq!(
            is_about("arn:aws:s3::red:photos", "photos", None, "red"),
            Some(true)
        );
        assert_eq!(
            is_about("arn:aws:s3::*:photos", "photos", None, "red"),
            Some(true)
        );
        assert_eq!(
            is_about("arn:aws:s3:::photos", "photos", None, "red"),
            Some(false)
        );
    }

    #[test]
    fn pattern_reports_the_kinds_of_resources_it_can_match() {
        let can = |text: &str| {
            let pattern = ResourcePattern::parse(text, SYNTAX, ResourceScope::Any).unwrap();
            (
                pattern.can_match(ResourceKind::Bucket),
                pattern.can_match(ResourceKind::Object),
            )
        };
        assert_eq!(can("arn:aws:s3:::photos"), (true, false));
        assert_eq!(can("arn:aws:s3:::photos/*"), (false, true));
        assert_eq!(can("arn:aws:s3:::photos*"), (true, true));
        assert_eq!(can("*"), (true, true));
    }
}
