//! Nested and primary groups of Active Directory, which neither `memberOf` nor `member` shows.
//!
//! The computed attribute `tokenGroups` has the security identifier (SID) of each security group of a user.

use std::io;

use ldap3::{Ldap, Scope, SearchEntry, SearchResult};

use super::{Directory, binary_values, failed};

/// Binary form of `S-1-5-21`, with which the SID of each account of a domain begins.
const DOMAIN_SID_PREFIX: [u8; 12] = [1, 5, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0];

/// Attributes with the SIDs of a group: its own, and those from before a migration.
const SID_ATTRIBUTES: [&str; 2] = ["objectSid", "sIDHistory"];

/// Number of SIDs in one search. By default, a server returns 1,000 entries at most.
const SIDS_PER_SEARCH: usize = 200;

impl Directory {
    /// Returns the DNs of a user's security groups below `group_base`; none in other kinds of directories. Fails
    /// unless all groups can be read. `ldap` must be bound as the user, because few others may read `tokenGroups`.
    pub(super) async fn security_groups(
        &self,
        ldap: &mut Ldap,
        user: &SearchEntry,
    ) -> io::Result<Vec<String>> {
        if !binary_values(user, "objectSid")
            .iter()
            .any(|sid| sid.starts_with(&DOMAIN_SID_PREFIX))
        {
            return Ok(Vec::new());
        }
        let found = ldap
            .search(
                &user.dn,
                Scope::Base,
                "(objectClass=*)",
                &["tokenGroups"][..],
            )
            .await;
        let (mut entries, _) = found
            .and_then(SearchResult::success)
            .map_err(failed("read tokenGroups"))?;
        let entry = entries.pop().map(SearchEntry::construct);
        let sids = entry
            .as_ref()
            .map_or_default(|entry| binary_values(entry, "tokenGroups"));
        // Every user has a primary group.
        if sids.is_empty() {
            return Err(io::Error::other(
                "the user may not read their own tokenGroups",
            ));
        }
        let mut groups = self.groups_with(ldap, domain_of(&user.dn), &sids).await?;
        // A global catalog has the other domains of the forest below the empty DN. Other servers reject the search.
        let foreign = self.groups_with(ldap, "", &missing(&sids, &groups)).await;
        groups.extend(foreign.unwrap_or_default());
        if let Some(sid) = missing(&sids, &groups).first() {
            return Err(io::Error::other(format!(
                "ldap.bind_dn cannot read the group with objectSid={}; for several domains, ldap.url must name a global catalog",
                escape(sid)
            )));
        }
        if !self.config.group_base.is_empty() {
            groups = self
                .groups_with(ldap, &self.config.group_base, &sids)
                .await?;
        }
        Ok(groups.into_iter().map(|group| group.dn).collect())
    }

    async fn groups_with(
        &self,
        ldap: &mut Ldap,
        base: &str,
        sids: &[&[u8]],
    ) -> io::Result<Vec<SearchEntry>> {
        let mut groups = Vec::new();
        for some in sids.chunks(SIDS_PER_SEARCH) {
            let terms: Vec<_> = some
                .iter()
                .flat_map(|sid| SID_ATTRIBUTES.map(|name| format!("({name}={})", escape(sid))))
                .collect();
            let filter = format!("(&(objectClass=group)(|{}))", terms.concat());
            groups.extend(self.search(ldap, base, &filter, &SID_ATTRIBUTES).await?);
        }
        Ok(groups)
    }
}

/// Returns the SIDs that none of the groups has.
fn missing<'a>(sids: &[&'a [u8]], groups: &[SearchEntry]) -> Vec<&'a [u8]> {
    let known = groups
        .iter()
        .flat_map(|group| SID_ATTRIBUTES.map(|name| binary_values(group, name)));
    let known: std::collections::HashSet<_> = known.flatten().collect();
    sids.iter()
        .copied()
        .filter(|sid| !known.contains(sid))
        .collect()
}

/// Returns the `DC` components of a DN. Active Directory escapes each `=` within a value.
fn domain_of(dn: &str) -> &str {
    let comma = dn.to_ascii_uppercase().find(",DC=");
    comma.map_or("", |comma| dn.split_at(comma + 1).1)
}

/// Returns a binary value in the syntax of filters.
fn escape(value: &[u8]) -> String {
    let bytes: Vec<_> = value.iter().map(|byte| format!("\\{byte:02x}")).collect();
    bytes.concat()
}
