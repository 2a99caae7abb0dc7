//! Names in Cairn. They follow from the resources, so that a repeated step finds the result of the first attempt.
//!
//! The names are stored in Cairn: a change of these functions would replace every key.

use sha2::{Digest, Sha256};

use crate::resource::Metadata;

/// Length of the part of a principal's name that people read. The whole name has at most 64 characters.
const READABLE_LEN_MAX: usize = 43;

/// Identity of one controller.
pub(crate) struct Names {
    controller: String,
    /// Name on all that the controller creates. It includes the cluster, so that a namesake in another cluster
    /// neither sees nor changes any of it.
    pub(crate) manager: String,
}

impl Names {
    pub(crate) fn new(controller: &str, cluster_id: &str) -> Self {
        Self {
            controller: controller.to_owned(),
            manager: format!("{controller}.{cluster_id}"),
        }
    }

    /// Returns the id of the standalone user that owns the buckets of a namespace.
    pub(crate) fn owner(&self, namespace: &str) -> String {
        format!("{}.{namespace}", self.controller)
    }

    /// Undoes [`Self::owner`].
    pub(crate) fn namespace<'a>(&self, owner: &'a str) -> Option<&'a str> {
        owner.strip_prefix(&self.controller)?.strip_prefix('.')
    }

    /// Returns the name of an access's IAM user. A resource that is created again gets another user, so the earlier
    /// keys end even if no pass saw the deletion.
    pub(crate) fn user(&self, access: &Metadata) -> String {
        self.principal(access, &access.uid)
    }

    /// Returns the name of an access's role. The name outlives the resource, because running pods hold the ARN.
    pub(crate) fn role(&self, access: &Metadata) -> String {
        self.principal(access, "role")
    }

    /// Returns the names of the user and of the role that an access can have.
    pub(crate) fn principals(&self, access: &Metadata) -> [String; 2] {
        [self.user(access), self.role(access)]
    }

    /// Returns the id of an access's key of one generation.
    pub(crate) fn key(&self, access: &Metadata, generation: u32) -> String {
        format!("{}{generation:06}", self.key_prefix(access))
    }

    /// Undoes [`Self::key`]; `None` for a key that the administrator has added.
    pub(crate) fn generation(&self, access: &Metadata, key: &str) -> Option<u32> {
        key.strip_prefix(&self.key_prefix(access))?.parse().ok()
    }

    fn key_prefix(&self, access: &Metadata) -> String {
        let hash = digest(&format!("key {} {}", self.manager, access.uid));
        format!("CK{hash:.12}").to_uppercase()
    }

    fn principal(&self, access: &Metadata, variant: &str) -> String {
        let readable = format!("{}-{}", access.namespace, access.name);
        let hash = digest(&format!("{} {access} {variant}", self.manager));
        format!("k8s-{readable:.READABLE_LEN_MAX$}-{hash:.16}")
    }
}

/// Returns a text's SHA-256 in hexadecimal digits.
pub(crate) fn digest(text: &str) -> String {
    hex::encode(Sha256::digest(text.as_bytes()))
}
