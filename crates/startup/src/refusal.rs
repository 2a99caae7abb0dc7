//! Refusals of a start on which `cairn recover` acts. Its server is a child process, so the exit code of
//! `cairn serve --for-recovery` carries the cause.

use std::fmt::Display;

/// Part of a store that keeps a server from starting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum RefusalCause {
    /// The copies of the metadata do not suffice.
    Metadata = 10,
    /// The master key is unusable, or is wrong, as a file from before a rotation is.
    MasterKey = 11,
}

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct RefusedStart {
    cause: RefusalCause,
    message: String,
}

impl RefusalCause {
    /// Creates an error with this cause, whose text is only `message`.
    pub fn error(self, message: impl Display) -> anyhow::Error {
        anyhow::Error::new(RefusedStart {
            cause: self,
            message: format!("{message:#}"),
        })
    }

    /// Returns the cause of a result of [`Self::error`], also below a context.
    pub fn of(error: &anyhow::Error) -> Option<Self> {
        Some(error.downcast_ref::<RefusedStart>()?.cause)
    }

    /// Returns the exit code of `cairn serve --for-recovery`.
    pub const fn exit_code(self) -> u8 {
        self as u8
    }

    /// Returns the cause that an exit code stands for.
    pub fn of_exit_code(code: i32) -> Option<Self> {
        let mut causes = [Self::Metadata, Self::MasterKey].into_iter();
        causes.find(|cause| i32::from(cause.exit_code()) == code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_survives_a_context_and_an_exit_code_whatever_the_text_is() {
        for cause in [RefusalCause::Metadata, RefusalCause::MasterKey] {
            let error = cause.error("no").context("start");
            assert_eq!(format!("{error:#}"), "start: no");
            let code = RefusalCause::of(&error).unwrap().exit_code();
            assert_eq!(RefusalCause::of_exit_code(code.into()), Some(cause));
        }
        let other = anyhow::anyhow!("the metadata and the master key file: run `cairn recover`");
        assert_eq!(RefusalCause::of(&other), None);
        assert_eq!(RefusalCause::of_exit_code(1), None);
    }
}
