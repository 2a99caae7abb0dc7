//! Target buckets of logs: the checks that configuration and delivery share, and the write of a log object.
//!
//! Source: AWS, "Enabling Amazon S3 server access logging".

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, ObjectMetadata, Source, StageOptions, Target};
use cairn_policy::acl::{Acl, Group};
use cairn_policy::authorization::{BucketFacts, Request, decide};
use cairn_policy::context::{Context, Value};
use cairn_policy::policy::NamedPrincipal;
use cairn_policy::requester::Requester;
use cairn_policy::user_names::split_tenant;
use cairn_policy::{Action, Resource};
use cairn_request_log::{DeliveryError, LogObject, LogRules, LogSource, LogStore};
use cairn_runtime::error_chain;
use cairn_s3::code::Code;
use cairn_s3::input::AclInput;
use cairn_s3::xml::bucket_logging::Logging;
use cairn_s3::xml::switches::Payer;
use cairn_types::encryption::EncryptionMode;
use cairn_types::id::BucketId;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::WriteCondition;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{SettingsGuard, feed};
use cairn_types::object::ObjectHeaders;
use cairn_types::settings::ObjectSettings;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::HeaderMap;

use crate::Gateway;
use crate::acl::RequestedAcl;
use crate::api_error::ApiError;
use crate::authorize::context::{RequestEnvironment, environment_conditions};
use crate::origin::Encryption;
use crate::rules::BucketRules;

/// Metadata of a log object: the ids of the buckets whose lines it contains.
const SOURCES_NAME: &str = "cairn-log-sources";

/// Target bucket with its current rules.
pub(crate) struct LogTarget<'a> {
    gateway: &'a Gateway,
    entry: Arc<BucketEntry>,
    pub(crate) rules: Arc<BucketRules>,
}

/// Body of a log object.
struct LogText(Option<Bytes>);

impl LogStore for Gateway {
    fn check<'a>(
        &'a self,
        rules: &'a LogRules,
        key: &'a str,
    ) -> BoxFuture<'a, Result<(), DeliveryError>> {
        Box::pin(async move {
            LogTarget::fetch(self, &rules.logging.target)
                .await?
                .check(rules, key)
        })
    }

    fn put<'a>(
        &'a self,
        object: LogObject<'a>,
    ) -> BoxFuture<'a, Result<Vec<BucketId>, DeliveryError>> {
        Box::pin(async move {
            let (_, first) = object.sources.first().ok_or(DeliveryError::NoTarget)?;
            let target = LogTarget::fetch(self, &first.logging.target).await?;
            for (_, rules) in &object.sources {
                target.check(rules, object.key)?;
            }
            let stored = target.write(&first.logging, &object).boxed().await?;
            let ids = object.sources.iter().map(|(id, _)| *id);
            Ok(ids
                .filter(|id| stored.split(',').any(|one| one == id.to_string()))
                .collect())
        })
    }
}

impl<'a> LogTarget<'a> {
    pub(crate) async fn fetch(gateway: &'a Gateway, name: &BucketName) -> Result<Self, ApiError> {
        let (entry, rules) = gateway
            .authorizer
            .fetch_rules(name, &gateway.engine)
            .boxed()
            .await?;
        Ok(Self {
            gateway,
            entry,
            rules,
        })
    }

    /// Checks that the bucket accepts a log object. The permission comes first, so that the error reveals no
    /// setting of a foreign bucket.
    pub(crate) fn check(&self, log: &LogRules, key: &str) -> Result<(), DeliveryError> {
        if self.entry.owner != log.target_owner {
            return Err(DeliveryError::NoTarget);
        }
        if !self.allows(log, key) {
            return Err(DeliveryError::Denied(format!(
                "arn:aws:s3:::{}/{}",
                self.entry.name, log.logging.prefix
            )));
        }
        self.check_settings()
    }

    /// Checks that no setting of the bucket rules out log objects.
    pub(crate) fn check_settings(&self) -> Result<(), DeliveryError> {
        let problem = if self.rules.payer == Payer::Requester {
            "must not be a requester-pays bucket"
        } else if self.rules.settings.lock.is_some() {
            "must not have Object Lock"
        } else if matches!(self.rules.encryption.default, Some(EncryptionMode::Kms(_))) {
            "must not have SSE-KMS as its default encryption"
        } else {
            return Ok(());
        };
        Err(DeliveryError::Unsuitable(problem))
    }

    /// Returns the ACL of log objects.
    ///
    /// # Errors
    /// A grantee is unknown, or the bucket does not accept the grants.
    pub(crate) async fn acl(&self, logging: &Logging) -> Result<Option<Acl>, ApiError> {
        if logging.grants.is_empty() {
            return Ok(None);
        }
        let requested =
            RequestedAcl::resolve(self.gateway, AclInput::Grants(logging.grants.clone())).await?;
        Ok(self
            .rules
            .new_object_owner_and_acl(Some(&self.rules.owner), &requested)?
            .1)
    }

    fn allows(&self, log: &LogRules, key: &str) -> bool {
        let bucket = self.rules.as_iam_bucket();
        let name = &self.entry.name;
        let is_allowed = |resource: Resource<'_>, bucket: BucketFacts<'_>, source_tenant: &str| {
            let request = Request {
                requester: &Requester::Service(Group::LOG_DELIVERY_SERVICE),
                action: Action::new("s3:PutObject"),
                resource,
                bucket: Some(bucket),
                object: None,
                context: &self.conditions(&log.source, source_tenant),
            };
            decide(&request).is_allowed()
        };
        if !self
            .gateway
            .config
            .compatibility
            .dialect()
            .checks_logging_as_rgw()
        {
            return ObjectKey::parse(key)
                .is_ok_and(|key| is_allowed(Resource::Object(name, &key), bucket, ""));
        }
        let service = NamedPrincipal::Service(Group::LOG_DELIVERY_SERVICE.to_owned());
        let arn = format!(
            "arn:aws:s3::{}:{name}/{}",
            split_tenant(&self.entry.owner).0,
            log.logging.prefix
        );
        // An ACL cannot limit the sources, which may belong to anybody in this dialect.
        let without_acl = BucketFacts {
            acl: &Acl::default(),
            ..bucket
        };
        bucket
            .policy
            .is_some_and(|policy| policy.principals().any(|named| *named == service))
            && is_allowed(
                Resource::Arn(&arn),
                without_acl,
                split_tenant(&log.source.owner).0,
            )
    }

    fn conditions(&self, source: &LogSource, tenant: &str) -> Context {
        // The bytes cross no outside network, which satisfies a policy that requires a secure transport.
        let environment = RequestEnvironment {
            client: None,
            encryption: Encryption::Tls(None),
            region: &self.gateway.config.region,
            now: self.gateway.clock.now(),
        };
        let mut context = environment_conditions(&HeaderMap::new(), environment);
        context.add("aws:PrincipalIsAWSService", Value::Flag(true));
        context.add_text(
            "aws:SourceArn",
            &format!("arn:aws:s3::{tenant}:{}", source.bucket),
        );
        context.add_text("aws:SourceAccount", &source.account);
        context
    }

    /// Stores an object under the settings guard, unless it exists. Returns the sources of the stored object.
    async fn write(&self, logging: &Logging, object: &LogObject<'_>) -> Result<String, ApiError> {
        let key = ObjectKey::parse(object.key).map_err(|_| Code::KeyTooLongError)?;
        let target = Target {
            bucket: Arc::clone(&self.entry),
            key,
        };
        let ids: Vec<_> = object
            .sources
            .iter()
            .map(|(id, _)| id.to_string())
            .collect();
        let sources = ids.join(",");
        let options = self.stage_options().await?;
        let metadata = ObjectMetadata {
            headers: ObjectHeaders {
                content_type: Some("text/plain".to_owned()),
                user: vec![(SOURCES_NAME.to_owned(), sources.clone())],
                encryption: options
                    .encryption
                    .clone()
                    .map(|(_, sealed)| Box::new(sealed)),
                ..ObjectHeaders::default()
            },
            settings: ObjectSettings {
                acl: self.acl(logging).await?,
                ..ObjectSettings::default()
            },
            announced_id: None,
        };
        let len = object.text.len() as u64;
        let text = LogText(Some(object.text.clone()));
        let staged = self
            .gateway
            .engine
            .stage(&target, len, text, &options)
            .boxed()
            .await;
        let mut staged = staged.map_err(|error| ApiError::internal(error_chain(&error)))?;
        let guard = SettingsGuard {
            bucket: self.entry.bucket,
            settings: self.rules.epoch(),
        };
        let origin = feed::ChangeOrigin {
            principal: Group::LOG_DELIVERY_SERVICE.to_owned(),
            ..feed::ChangeOrigin::default()
        };
        let engine = self
            .gateway
            .engine
            .guarded(guard)
            .with_origin(Arc::new(origin));
        let committed = engine.commit(&target, &mut staged, &metadata, &WriteCondition::IfAbsent);
        match committed.await.map_err(ApiError::from) {
            Err(error) if error.code() == Code::PreconditionFailed => {
                let existing = engine
                    .objects()
                    .head(&self.entry, &target.key, None)
                    .await?;
                let mut pairs = existing.value.headers.user.into_iter();
                Ok(pairs
                    .find(|(name, _)| name == SOURCES_NAME)
                    .unwrap_or_default()
                    .1)
            }
            committed => committed.map(|_| sources),
        }
    }

    async fn stage_options(&self) -> Result<StageOptions, ApiError> {
        let keys = &self.gateway.keys;
        let named = self.rules.encryption.default.clone();
        let mut options = StageOptions::default();
        if named.is_some() || keys.encrypts_by_default() {
            let mode = named.unwrap_or(EncryptionMode::ClusterDefault);
            options.encryption = Some(keys.generate(mode, None).await?);
        }
        Ok(options)
    }
}

impl From<ApiError> for DeliveryError {
    fn from(error: ApiError) -> Self {
        match error.code() {
            Code::NoSuchBucket => Self::NoTarget,
            _ => Self::Failed(
                error
                    .cause
                    .unwrap_or_else(|| error.s3_error.message().to_owned()),
            ),
        }
    }
}

impl Source for LogText {
    type Error = Infallible;

    fn next(&mut self) -> impl Future<Output = Result<Option<Bytes>, Infallible>> + Send {
        futures::future::lazy(|_| Ok(self.0.take()))
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}
