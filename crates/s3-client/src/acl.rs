//! Access control lists of objects.

use std::collections::{BTreeMap, BTreeSet};

use cairn_s3::xml::Element;
use futures::future::BoxFuture;
use http::Method;

use crate::{Client, Error, Object, Request};

/// Permission of one user or group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    /// Name such as `READ_ACP`.
    permission: String,
    /// `id="…"` or `uri="…"`, as in a header.
    grantee: String,
}

/// ACL of a new object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Acl {
    /// Only the writer has a grant. Also works in a bucket whose ACLs are disabled.
    #[default]
    Private,
    /// The writer and the bucket's owner have full control. Unlike the same grants, this also passes on the ownership
    /// under `BucketOwnerPreferred`.
    BucketOwnerFullControl,
    /// Exactly these grants apply.
    Grants(BTreeSet<Grant>),
}

impl Grant {
    /// Grants all permissions to the user with a canonical id.
    pub fn full_control(id: &str) -> Self {
        Self {
            permission: "FULL_CONTROL".to_owned(),
            grantee: format!("id=\"{id}\""),
        }
    }

    fn read(grant: &Element) -> Option<Self> {
        let grantee = match grant.find("URI") {
            Some(group) => format!("uri=\"{group}\""),
            None => format!("id=\"{}\"", grant.find("ID")?),
        };
        Some(Self {
            permission: grant.find("Permission")?.to_owned(),
            grantee,
        })
    }
}

impl Client {
    /// Reads the grants of an object or version.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if a grant is incomplete.
    pub fn grants(&self, object: Object<'_>) -> BoxFuture<'_, Result<BTreeSet<Grant>, Error>> {
        let request = object.setting(Method::GET, "acl");
        Box::pin(async move {
            let acl = self.document(request).await?;
            let grants = acl.find_all(&["Grant"]).into_iter().map(Grant::read);
            grants
                .collect::<Option<_>>()
                .ok_or_else(|| Error::malformed(Method::GET, "the ACL has an incomplete grant"))
        })
    }
}

impl Request {
    pub(crate) fn acl(self, acl: &Acl) -> Self {
        let grants = match acl {
            Acl::Private => return self,
            Acl::BucketOwnerFullControl => {
                return self.header("x-amz-acl", "bucket-owner-full-control");
            }
            Acl::Grants(grants) => grants,
        };
        let mut lists = BTreeMap::<String, Vec<&str>>::new();
        for grant in grants {
            let permission = grant.permission.to_ascii_lowercase().replace('_', "-");
            lists.entry(permission).or_default().push(&grant.grantee);
        }
        lists.iter().fold(self, |request, (permission, list)| {
            request.header(&format!("x-amz-grant-{permission}"), list.join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3::xml::Reply;
    use http::HeaderValue;

    use super::*;

    #[test]
    fn grants_become_one_header_per_permission() {
        let public =
            b"<Grant><Grantee><URI>all</URI></Grantee><Permission>READ_ACP</Permission></Grant>";
        let public = Grant::read(&Reply::parse(public).into_root().unwrap()).unwrap();
        let grants = [Grant::full_control("b"), public, Grant::full_control("a")];
        let request = Object::new("b", "k").put().acl(&Acl::Grants(grants.into()));
        let request = request.into_http(HeaderValue::from_static("host")).unwrap();
        let headers = request.headers();
        assert_eq!(headers["x-amz-grant-full-control"], r#"id="a", id="b""#);
        assert_eq!(headers["x-amz-grant-read-acp"], r#"uri="all""#);
    }
}
