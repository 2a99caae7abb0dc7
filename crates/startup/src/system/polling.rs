//! The hidden setting with which Cairn's own tests shorten the pauses of polling loops.

use std::num::NonZeroU32;

use anyhow::{Context, Result};
use cairn_config::Environment;

/// Name of the variable, without the prefix `CAIRN_`.
const VARIABLE: &str = "TEST_POLLING_DIVISOR";

/// Largest divisor. With more, an idle process would be busy polling.
const DIVISOR_MAX: u32 = 20;

/// Applies the setting to this process.
///
/// # Errors
/// The value is not a whole number from 1 to [`DIVISOR_MAX`].
pub fn configure(environment: &Environment) -> Result<()> {
    if let Some(divisor) = read_divisor(environment)? {
        cairn_runtime::polling::set_divisor(divisor);
        tracing::info!(%divisor, "shortened the polling intervals for a test");
    }
    Ok(())
}

fn read_divisor(environment: &Environment) -> Result<Option<NonZeroU32>> {
    let Some(text) = environment.get(VARIABLE) else {
        return Ok(None);
    };
    let divisor = text.parse::<NonZeroU32>().ok();
    divisor
        .filter(|divisor| divisor.get() <= DIVISOR_MAX)
        .map(Some)
        .with_context(|| format!("CAIRN_{VARIABLE} must be a whole number from 1 to {DIVISOR_MAX}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<u32>> {
        let environment = Environment::from_pairs(&[("CAIRN_TEST_POLLING_DIVISOR", text)]);
        Ok(read_divisor(&environment)?.map(NonZeroU32::get))
    }

    #[test]
    fn divisor_is_a_small_whole_number() {
        assert_eq!(read("").unwrap(), None);
        assert_eq!(read("1").unwrap(), Some(1));
        assert_eq!(read("20").unwrap(), Some(20));
        for text in ["0", "21", "-1", "0.5", "fast"] {
            let message = read(text).unwrap_err().to_string();
            assert!(message.contains("from 1 to 20"), "{text}: {message}");
        }
    }
}
