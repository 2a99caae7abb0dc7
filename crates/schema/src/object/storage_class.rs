//! Conversion of storage classes and their targets.

use std::collections::BTreeMap;

use cairn_types::id::PoolId;
use cairn_types::storage_class::{ClassTarget, StorageClass};

use crate::field::{DecodeError, Field};
use crate::proto;
use crate::proto::class_target::Kind;

/// Encodes a storage class. `Standard` is 0, which takes no bytes in a message.
pub fn storage_class_number(class: StorageClass) -> i32 {
    match class {
        StorageClass::Standard => proto::StorageClass::Standard,
        StorageClass::ReducedRedundancy => proto::StorageClass::ReducedRedundancy,
        StorageClass::StandardIa => proto::StorageClass::StandardIa,
        StorageClass::OnezoneIa => proto::StorageClass::OnezoneIa,
        StorageClass::IntelligentTiering => proto::StorageClass::IntelligentTiering,
        StorageClass::GlacierIr => proto::StorageClass::GlacierIr,
        StorageClass::Glacier => proto::StorageClass::Glacier,
        StorageClass::DeepArchive => proto::StorageClass::DeepArchive,
    }
    .into()
}

/// Decodes a storage class, as encoded by [`storage_class_number`].
///
/// # Errors
/// `UnknownValue`.
pub fn storage_class(at: Field, number: i32) -> Result<StorageClass, DecodeError> {
    Ok(match at.value(number)? {
        proto::StorageClass::Standard => StorageClass::Standard,
        proto::StorageClass::ReducedRedundancy => StorageClass::ReducedRedundancy,
        proto::StorageClass::StandardIa => StorageClass::StandardIa,
        proto::StorageClass::OnezoneIa => StorageClass::OnezoneIa,
        proto::StorageClass::IntelligentTiering => StorageClass::IntelligentTiering,
        proto::StorageClass::GlacierIr => StorageClass::GlacierIr,
        proto::StorageClass::Glacier => StorageClass::Glacier,
        proto::StorageClass::DeepArchive => StorageClass::DeepArchive,
    })
}

impl From<&ClassTarget> for proto::ClassTarget {
    fn from(target: &ClassTarget) -> Self {
        let kind = match target {
            ClassTarget::Pool(pool) => Kind::Pool(pool.get()),
            ClassTarget::Tier(tier) => Kind::Tier(tier.clone()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::ClassTarget> for ClassTarget {
    type Error = DecodeError;

    fn try_from(message: proto::ClassTarget) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ClassTarget", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Pool(pool) => Self::Pool(PoolId::new(pool)),
            Kind::Tier(tier) => Self::Tier(tier),
        })
    }
}

/// Encodes the targets of all mapped storage classes.
pub fn class_targets_message(
    targets: &BTreeMap<StorageClass, ClassTarget>,
) -> Vec<proto::ClassMapping> {
    targets
        .iter()
        .map(|(class, target)| class_mapping_message(*class, Some(target)))
        .collect()
}

pub(crate) fn class_mapping_message(
    class: StorageClass,
    target: Option<&ClassTarget>,
) -> proto::ClassMapping {
    proto::ClassMapping {
        storage_class: storage_class_number(class),
        target: target.map(Into::into),
    }
}

pub(crate) fn class_mapping(
    message: proto::ClassMapping,
) -> Result<(StorageClass, Option<ClassTarget>), DecodeError> {
    let at = Field::new("ClassMapping", "storage_class");
    let target = message.target.map(TryInto::try_into).transpose()?;
    Ok((storage_class(at, message.storage_class)?, target))
}

/// Decodes the targets of storage classes, as encoded by [`class_targets_message`].
///
/// # Errors
/// A class is unknown, has no target, or occurs twice.
pub fn class_targets(
    at: Field,
    messages: Vec<proto::ClassMapping>,
) -> Result<BTreeMap<StorageClass, ClassTarget>, DecodeError> {
    let mut targets = BTreeMap::new();
    for message in messages {
        let (class, target) = class_mapping(message)?;
        let target = Field::new("ClassMapping", "target").required(target)?;
        if targets.insert(class, target).is_some() {
            return Err(at.invalid("must have each class at most once"));
        }
    }
    Ok(targets)
}
