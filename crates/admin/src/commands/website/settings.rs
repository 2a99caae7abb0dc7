//! Stored settings that concern a website, and their changes.

use cairn_access_admin::buckets::public::{INDEX, SitePolicy, with_blocks};
use cairn_admin_api::ChangeError;
use cairn_s3::website::{Pages, Website};
use cairn_s3::xml::website::{parse_website, write_website};
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketSettings, DocumentKind, SettingChange};

use super::Publication;
use crate::commands::public_access::settings::{AccessSettings, document_change, unreadable};

pub(super) struct SiteSettings<'a> {
    name: &'a BucketName,
    access: AccessSettings<'a>,
    website: Option<Website>,
    policy: SitePolicy<'a>,
}

impl<'a> SiteSettings<'a> {
    pub(super) fn read(
        name: &'a BucketName,
        stored: &'a BucketSettings,
    ) -> Result<Self, ChangeError> {
        let access = AccessSettings::read(name, stored)?;
        let website = stored.documents.get(&DocumentKind::Website);
        let website = website.map(|document| parse_website(document.text()));
        Ok(Self {
            name,
            website: website
                .transpose()
                .map_err(|_| unreadable("website", name))?,
            policy: SitePolicy::new(name, &access.policy),
            access,
        })
    }

    /// Returns the current configuration, including its routing rules, with the requested pages.
    pub(super) fn pages(&self, request: &Publication) -> Result<Pages, ChangeError> {
        let current = match self.website.clone() {
            Some(Website::Pages(pages)) => pages,
            Some(Website::RedirectAll(_)) => {
                return Err(ChangeError::Refused(format!(
                    "bucket {0} redirects all visitors to another host: to serve its objects instead, first run `cairn admin bucket unpublish {0}`",
                    self.name
                )));
            }
            None => Pages {
                index: INDEX.to_owned(),
                error: None,
                rules: Vec::new(),
            },
        };
        Ok(Pages {
            index: request.index.clone().unwrap_or(current.index),
            error: request.error.clone().or(current.error),
            rules: current.rules,
        })
    }

    pub(super) const fn is_blocked(&self) -> bool {
        self.access.is_blocked()
    }

    pub(super) fn has_other_statements(&self) -> bool {
        !self.policy.others().is_null()
    }

    pub(super) fn restores_block(&self) -> bool {
        !self.policy.blocks_to_restore().is_empty()
    }

    /// Returns the changes that publish the bucket. The block is last, so that no failure leaves it lifted without
    /// the statement that remembers it.
    pub(super) fn opening(
        &self,
        website: &Website,
        may_lift_block: bool,
    ) -> Result<Vec<SettingChange>, ChangeError> {
        let text = write_website(website);
        parse_website(text.as_bytes()).map_err(|error| {
            ChangeError::Refused(format!(
                "--index must be a file name without a slash, and --error the key of an object: {}",
                error.message()
            ))
        })?;
        if self.policy.is_edited() {
            return Err(ChangeError::Refused(format!(
                "the statement CairnWebsite in the policy of bucket {0} was changed, and publishing would open all objects to everybody again: upload with an S3 client instead, or first run `cairn admin bucket unpublish {0}`",
                self.name
            )));
        }
        let opening = self
            .policy
            .open(self.access.block)
            .map_err(ChangeError::refused)?;
        if self.is_blocked() && !may_lift_block {
            return Err(ChangeError::Refused(format!(
                "bucket {} blocks public access: if all its objects are meant to be public, add --lift-block",
                self.name
            )));
        }
        let mut changes = Vec::new();
        if self.website.as_ref() != Some(website) {
            changes.push(document_change(DocumentKind::Website, text)?);
        }
        changes.extend(self.access.policy_change(&opening.policy)?);
        changes.extend(self.block_change(&opening.lifted, false)?);
        Ok(changes)
    }

    /// Returns the changes that end the website. The block returns before the statement that remembers it goes, and
    /// the website is last, so that one which appears to be off has lost its statement.
    pub(super) fn closing(&self) -> Result<Vec<SettingChange>, ChangeError> {
        let mut changes =
            Vec::from_iter(self.block_change(&self.policy.blocks_to_restore(), true)?);
        changes.extend(self.access.policy_change(self.policy.others())?);
        changes.extend(self.website.is_some().then_some(SettingChange::Document {
            kind: DocumentKind::Website,
            document: None,
        }));
        Ok(changes)
    }

    /// Describes the access that everybody still has after `closing`.
    pub(super) fn remaining_exposure(&self) -> Option<String> {
        let name = self.name;
        if self.policy.has_public_others() && !self.access.block.restrict_public_buckets {
            Some(format!(
                "the bucket stays public through other statements of its policy: see `cairn admin access {name}`"
            ))
        } else if self.access.has_public_acls() {
            Some("ACLs are enabled, so an object stays public if its ACL is public".to_owned())
        } else {
            None
        }
    }

    pub(super) fn encryption_warning(&self) -> Option<String> {
        self.access.encrypts_with_kms().then(|| {
            "the bucket encrypts new objects with a KMS key: visitors get 404 for them unless unsigned requests may use the key".to_owned()
        })
    }

    fn block_change(
        &self,
        names: &[&str],
        is_on: bool,
    ) -> Result<Option<SettingChange>, ChangeError> {
        let block = with_blocks(self.access.block, names, is_on);
        self.access.block_change(block)
    }
}

#[cfg(test)]
mod tests {
    use cairn_policy::public_access::PublicAccessBlock;
    use cairn_s3::xml::public_access_block::write_public_access_block;
    use cairn_types::settings::InitialSettings;

    use super::*;

    fn apply(stored: &mut BucketSettings, changes: Vec<SettingChange>) {
        for change in changes {
            match change {
                SettingChange::Policy(policy) => stored.policy = policy,
                SettingChange::Document { kind, document } => {
                    stored.documents.remove(&kind);
                    stored.documents.extend(document.map(|one| (kind, one)));
                }
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn block_returns_wherever_publishing_and_withdrawing_were_interrupted() {
        let name = BucketName::parse("site").unwrap();
        let text = write_public_access_block(PublicAccessBlock::ALL);
        let block = document_change(DocumentKind::PublicAccessBlock, text).unwrap();
        let mut blocked = BucketSettings::from(InitialSettings::default());
        apply(&mut blocked, vec![block]);
        let close = |stored: &mut BucketSettings, steps| {
            let mut changes = SiteSettings::read(&name, stored)
                .unwrap()
                .closing()
                .unwrap();
            changes.truncate(steps);
            apply(stored, changes);
        };
        for opening_steps in 0..=3 {
            for closing_steps in 0..=3 {
                let settings = SiteSettings::read(&name, &blocked).unwrap();
                let website = Website::Pages(settings.pages(&Publication::default()).unwrap());
                let mut changes = settings.opening(&website, true).unwrap();
                changes.truncate(opening_steps);
                let mut stored = blocked.clone();
                apply(&mut stored, changes);
                close(&mut stored, closing_steps);
                let left = SiteSettings::read(&name, &stored).unwrap();
                let steps = format!("{opening_steps} and {closing_steps} steps");
                let is_complete = opening_steps == 3 && closing_steps == 0;
                assert_eq!(left.is_blocked(), !is_complete, "{steps}");
                close(&mut stored, 3);
                assert_eq!(stored, blocked, "{steps}");
            }
        }
    }
}
