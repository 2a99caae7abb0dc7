//! Pages of the backup for the operator: its state, its points, their contents, and restoring a part of one.

mod browse;
mod overview;
mod points;
mod restore;

use crate::{Command, Context, Link, Route, routes};

pub(crate) const ROUTES: &[Route] = routes![
    GET "backups" Operator => overview::show,
    POST "request-backup" Operator => overview::request | overview::show,
    GET "backup-points" Operator => points::show,
    GET "browse-backup" Operator => browse::show,
    GET "restore-backup" Operator => restore::show | restore::show_failure,
    POST "restore-backup" Operator => restore::submit,
    POST "restore-backup-step" Operator => restore::proceed | restore::show_failure,
];

/// Bucket, folder or file in a point of the backup, as the pages address it.
#[derive(Clone, Default)]
struct BackupPath {
    /// Number of the point; empty for the newest one.
    point: String,
    /// Empty for the list of buckets.
    bucket: String,
    /// Key of a file, or prefix of a folder.
    path: String,
}

impl BackupPath {
    fn of(context: &Context) -> Self {
        Self {
            point: context.query("point").to_owned(),
            bucket: context.query("bucket").to_owned(),
            path: context.query("path").to_owned(),
        }
    }

    /// Returns another part of the same point.
    fn at(&self, bucket: &str, path: &str) -> Self {
        Self {
            point: self.point.clone(),
            bucket: bucket.to_owned(),
            path: path.to_owned(),
        }
    }

    /// Returns the same part of another point.
    fn in_point(&self, number: u64) -> Self {
        Self {
            point: number.to_string(),
            ..self.clone()
        }
    }

    fn requested_point(&self) -> Option<String> {
        Some(self.point.clone()).filter(|point| !point.is_empty())
    }

    /// Returns the prefix of the folder itself, or of the folder that has the file.
    fn prefix(&self) -> &str {
        self.path.trim_end_matches(|letter| letter != '/')
    }

    /// Returns `BUCKET[/PATH]`.
    fn name(&self) -> String {
        match self.path.as_str() {
            "" => self.bucket.clone(),
            path => format!("{}/{path}", self.bucket),
        }
    }

    fn link(&self, route: &'static str) -> Link {
        Link::to(route)
            .with("point", &self.point)
            .with("bucket", &self.bucket)
            .with("path", &self.path)
    }

    /// Returns the page of the folder in the point.
    fn folder_page(&self) -> Link {
        self.at(&self.bucket, self.prefix()).link("browse-backup")
    }

    /// Returns the list of points, each of which leads to this bucket, folder or file.
    fn choice_of_point(&self) -> Link {
        Link::to("backup-points")
            .with("bucket", &self.bucket)
            .with("path", &self.path)
    }

    /// Starts the command `cairn admin backup SUBCOMMAND` for this source.
    fn command(&self, subcommand: &str) -> Command {
        let mut command = Command::admin("backup").flag(subcommand);
        if !self.bucket.is_empty() {
            command = command.arg(self.name());
        }
        match self.requested_point() {
            Some(point) => command.option("--point", point),
            None => command,
        }
    }
}

/// Returns the link with which a restore of a bucket, folder or file begins. `None` except for the operator of a
/// store whose last check has found a backup of everything.
pub(crate) fn offer(context: &Context, bucket: &str, path: &str) -> Option<Link> {
    let status = context.services().admin.monitor.latest()?;
    (context.is_operator() && status.full_backup.is_some())
        .then(|| BackupPath::default().at(bucket, path).choice_of_point())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_and_commands_of_a_file_keep_its_name_exactly() {
        let file = BackupPath::default()
            .in_point(7)
            .at("docs", "a b/it's&.txt");
        assert_eq!(
            file.folder_page().to_string(),
            "browse-backup?point=7&bucket=docs&path=a%20b/"
        );
        assert_eq!(
            file.choice_of_point().to_string(),
            "backup-points?bucket=docs&path=a%20b/it%27s%26.txt"
        );
        assert_eq!(
            file.at("docs", "a b/").command("browse").to_string(),
            "cairn admin backup browse 'docs/a b/' --point 7"
        );
        assert_eq!(
            BackupPath::default().command("browse").to_string(),
            "cairn admin backup browse"
        );
    }
}
