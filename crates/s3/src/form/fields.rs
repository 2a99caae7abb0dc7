//! Fields that precede the file in an HTML form.

/// Fields of a form, in order. Names are case-insensitive.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Fields {
    /// Name and value of each field. The names are in lower case.
    fields: Vec<(String, String)>,
}

impl Fields {
    /// Appends a field.
    pub fn push(&mut self, name: &str, value: String) {
        self.fields.push((name.to_ascii_lowercase(), value));
    }

    /// Returns the value of the first field with this lower-case name.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.fields.iter().find(|(own, _)| own == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Like `get`, but returns `None` for an empty value. Browsers send every field of a form, also those that were
    /// left blank.
    pub(crate) fn get_nonempty(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    /// Returns the lower-case names and the values of all fields, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns whether two fields have the same name. Such a form is rejected: the policy could be checked
    /// against one of the fields, and the upload could use the other.
    pub(super) fn has_duplicates(&self) -> bool {
        let mut names: Vec<&str> = self.iter().map(|(name, _)| name).collect();
        names.sort_unstable();
        names
            .iter()
            .zip(names.iter().skip(1))
            .any(|(one, next)| one == next)
    }

    /// Replaces `${filename}` in all values.
    pub(super) fn insert_filename(&mut self, filename: &str) {
        // Browsers may send a path; only its last component is the name.
        let filename = filename.rsplit(['/', '\\']).next().unwrap_or_default();
        for (_, value) in &mut self.fields {
            if value.contains("${filename}") {
                *value = value.replace("${filename}", filename);
            }
        }
    }
}
