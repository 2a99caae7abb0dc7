//! Rule for new keys. Stored keys need not follow it.
//!
//! Source: AWS, "Naming Amazon S3 objects".

use crate::error::S3Error;

/// Checks that a key, read as a path, never leads out of its bucket. A client that mirrors the bucket would write such
/// an object outside its folder. As in a file system, an empty segment and `.` lead neither up nor down.
///
/// # Errors
/// `InvalidArgument` for a key such as `../x` or `a/../../y`.
pub fn check(key: &str) -> Result<(), S3Error> {
    let depth = key
        .split('/')
        .try_fold(0_usize, |depth, segment| match segment {
            ".." => depth.checked_sub(1),
            "" | "." => Some(depth),
            _ => Some(depth + 1),
        });
    let message = "A new key must not lead out of the bucket. Remove the \"..\" segments from it.";
    match depth {
        Some(_) => Ok(()),
        None => Err(S3Error::invalid_argument("key", key, message)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_must_stay_in_the_bucket_at_every_segment() {
        for key in [
            "a/../y",
            "a/..",
            "a/b/../../c",
            "...",
            "..a/b..",
            "./a",
            "/",
        ] {
            assert_eq!(check(key), Ok(()), "{key}");
        }
        for key in ["..", "../x", "a/../../y/z", "./../x", "/../x", "a//../.."] {
            assert!(check(key).is_err(), "{key}");
        }
    }
}
