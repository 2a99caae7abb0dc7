//! Times that the server chooses: the model only checks that they never change.

use cairn_dev_tests::sign::SigningTime;

/// Timestamp of one event, as the server has reported it so far in XML documents and in headers.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedTime {
    exact: Option<String>,
    header: Option<String>,
}

impl ObservedTime {
    /// Records a time from an XML document.
    ///
    /// # Errors
    /// If the time differs from the earlier one, returns the earlier one. If it is malformed, returns an
    /// example of the correct format.
    pub(crate) fn observe(&mut self, exact: &str) -> Result<(), String> {
        if let Some(known) = self.exact.as_deref().filter(|known| *known != exact) {
            return Err(known.to_owned());
        }
        if !is_exact(exact) {
            return Err("a time such as 2026-01-02T03:04:05.000Z".to_owned());
        }
        self.exact = Some(exact.to_owned());
        self.observe_header(&SigningTime::parse(exact).http_date())
    }

    /// Records a time from a header.
    ///
    /// # Errors
    /// Returns the earlier value if it differs.
    pub(crate) fn observe_header(&mut self, header: &str) -> Result<(), String> {
        match self.header.as_deref() {
            Some(known) if known != header => Err(known.to_owned()),
            _ => {
                self.header = Some(header.to_owned());
                Ok(())
            }
        }
    }

    /// Time in the format of headers, if any response contained it.
    pub(crate) fn header(&self) -> Option<&str> {
        self.header.as_deref()
    }
}

/// Whether a time has the format in which S3 writes times in XML: `2026-01-02T03:04:05.000Z`.
fn is_exact(text: &str) -> bool {
    let form = "dddd-dd-ddTdd:dd:dd.000Z";
    text.len() == form.len()
        && text.chars().zip(form.chars()).all(|(found, wanted)| {
            if wanted == 'd' {
                found.is_ascii_digit()
            } else {
                found == wanted
            }
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn observed_time_must_stay_equal_in_both_formats() {
        let mut time = ObservedTime::default();
        time.observe_header("Fri, 24 May 2013 00:00:00 GMT")
            .unwrap();
        time.observe("2013-05-24T00:00:00.000Z").unwrap();
        assert!(time.observe("2013-05-24T00:00:01.000Z").is_err());
        assert!(
            time.observe_header("Fri, 24 May 2013 00:00:01 GMT")
                .is_err()
        );
        assert!(
            ObservedTime::default()
                .observe("2013-05-24T00:00:00Z")
                .is_err()
        );
    }
}
