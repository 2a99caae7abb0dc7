//! Summary of the S3 operations for the manual. It counts only operations of AWS that have an effect.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cairn_s3::operations::{Operation, OperationRow};

use super::wrap;

/// Operations that AWS does not have: Cairn's change feed, and Ceph's request that closes an access log.
const EXTENSIONS: &[Operation] = &[
    Operation::DeleteBucketChangeFeed,
    Operation::GetBucketChangeFeed,
    Operation::ListBucketChanges,
    Operation::PostBucketLogging,
    Operation::PutBucketChangeFeed,
];

/// Operations that have a handler for a feature that Cairn lacks. They report that the feature is not
/// configured, or store a switch that changes nothing.
const WITHOUT_EFFECT: &[Operation] = &[
    Operation::GetBucketAbac,
    Operation::GetBucketAccelerateConfiguration,
    Operation::GetBucketAnalyticsConfiguration,
    Operation::GetBucketDefaultStorageClass,
    Operation::GetBucketIntelligentTieringConfiguration,
    Operation::GetBucketInventoryConfiguration,
    Operation::GetBucketMetadataConfiguration,
    Operation::ListBucketAnalyticsConfigurations,
    Operation::ListBucketIntelligentTieringConfigurations,
    Operation::ListBucketInventoryConfigurations,
    Operation::PutBucketAccelerateConfiguration,
];

/// Formats AWS's operations as Markdown: the implemented ones by permission, and the names of the others.
pub fn operations() -> String {
    let mut rows: Vec<&OperationRow> = Operation::rows().iter().collect();
    rows.retain(|row| !EXTENSIONS.contains(&row.operation));
    rows.sort_by_key(|row| row.name);
    let mut without_effect = Vec::new();
    let mut missing = Vec::new();
    let mut same_name = Vec::new();
    let mut by_permission: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for row in &rows {
        let permission = format!("`{}`", row.action);
        let list = if !row.is_implemented {
            &mut missing
        } else if WITHOUT_EFFECT.contains(&row.operation) {
            &mut without_effect
        } else if row.method.as_str() == "OPTIONS" {
            by_permission.entry("none".to_owned()).or_default()
        } else if permission == format!("`s3:{}`", row.name) {
            &mut same_name
        } else {
            by_permission.entry(permission).or_default()
        };
        list.push(row.name);
    }
    let lead = format!(
        "{} of AWS's {} operations are implemented. These need the permission of their own name, such as \
         `s3:GetObject`:",
        rows.len() - missing.len() - without_effect.len(),
        rows.len()
    );
    let mut text = paragraph(&lead, &same_name) + "| other operations | permission |\n|---|---|\n";
    for (permission, names) in by_permission {
        writeln!(text, "| {} | {permission} |", names.join(", "))
            .expect("writing to a string does not fail");
    }
    text.push('\n');
    let lead = "These only report that nothing is configured, or store a switch without effect:";
    text.push_str(&paragraph(lead, &without_effect));
    text + &paragraph("These fail with 501 `NotImplemented`:", &missing)
}

/// Formats a sentence that ends with a list of names, wrapped and followed by an empty line.
fn paragraph(lead: &str, names: &[&str]) -> String {
    wrap(&format!("{lead} {}.", names.join(", ")), "") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operations_of_aws_with_an_effect_count_as_implemented() {
        let text = operations();
        let (implemented, others) = text.split_once("These only report").unwrap();
        let names = |part: &str| -> Vec<&'static str> {
            let words: Vec<&str> = part.split([' ', '\n', ',', '.']).collect();
            let names = Operation::rows().iter().map(|row| row.name);
            names.filter(|name| words.contains(name)).collect()
        };
        let implemented = names(implemented);
        let others = names(others);

        let all = implemented.len() + others.len();
        assert!(text.starts_with(&format!("{} of AWS's {all} ", implemented.len())));
        assert!(implemented.contains(&"HeadObject"));
        assert!(others.contains(&"GetBucketAbac"));
        assert!(!text.contains("ListBucketChanges"));
    }
}
