//! Values that travel as one word in reports between processes and in JSON.
//!
//! A later release may add words. The reader of a report therefore holds such a value as [`Extensible`], and passes
//! an unknown word on unchanged instead of rejecting the whole report.

use std::fmt;

/// Type with a fixed set of values, each of which `Display` writes as a different word. Released words never change.
pub trait Word: Copy + fmt::Display {
    /// Returns the value that `Display` writes as exactly `word`.
    fn from_word(word: &str) -> Option<Self>;
}

/// Value in a report of another process, which may run a later release.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Extensible<T> {
    /// Value that this release has.
    Known(T),
    /// Any other word, as it was received.
    Unknown(String),
}

impl<T: Word> Extensible<T> {
    /// Interprets a received word. `Display` writes the same word again.
    pub fn from_word(word: &str) -> Self {
        T::from_word(word).map_or_else(|| Self::Unknown(word.to_owned()), Self::Known)
    }

    /// Returns the value; `None` for a word that this release does not have.
    pub fn known(&self) -> Option<T> {
        match self {
            Self::Known(value) => Some(*value),
            Self::Unknown(_) => None,
        }
    }
}

impl<T: Word> From<T> for Extensible<T> {
    fn from(value: T) -> Self {
        Self::Known(value)
    }
}

impl<T: Word + PartialEq> PartialEq<T> for Extensible<T> {
    fn eq(&self, other: &T) -> bool {
        self.known() == Some(*other)
    }
}

impl<T: Word> fmt::Display for Extensible<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => fmt::Display::fmt(value, f),
            Self::Unknown(word) => f.write_str(word),
        }
    }
}

/// Defines an enum from rows `Variant = "word",`, with `ALL`, `name`, `Display` and [`Word`].
#[macro_export]
macro_rules! words {
    ($(#[$doc:meta])* pub enum $name:ident { $($(#[$row_doc:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum $name {
            $($(#[$row_doc])* $variant,)*
        }

        impl $name {
            /// Every value, in the order of the definition.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the word in JSON, metrics and the output of commands.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }
        }

        impl ::std::fmt::Display for $name {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.write_str(self.name())
            }
        }

        impl $crate::word::Word for $name {
            fn from_word(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.name() == word)
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Profile;

    #[test]
    fn word_of_a_later_release_is_kept_and_equals_no_value() {
        let known = Extensible::<Profile>::from_word("4+2");
        assert_eq!(known, Profile::new(4, 2).unwrap());
        assert_eq!(known.to_string(), "4+2");

        let later = Extensible::<Profile>::from_word("16+4");
        assert_eq!(later.known(), None);
        assert!(Profile::ALL.into_iter().all(|profile| later != profile));
        assert_eq!(later.to_string(), "16+4");
    }
}
