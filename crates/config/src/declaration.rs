//! Scope and secrecy of the settings, which are declared beside their fields.
//!
//! Each section of [`Config`](crate::Config) is defined inside [`section!`], which accepts no field without a line such
//! as `#[setting(Node, Public)]`. That line has a [`Scope`], a [`Secrecy`], and optionally further fields of
//! [`Declaration`]: `#[setting(Store, Secret, sent_to = &["smtp_url"])]`.

use std::any::Any;

/// Sources from which a setting can get its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Each process reads the setting from its own file or variables when it starts.
    Node,
    /// The store keeps one value for all processes. A file or a variable may pin that value.
    Store,
    /// Like `Store`, but no file or variable can have the setting.
    StoreOnly,
}

/// Protection that the value of a setting needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Secrecy {
    /// The value may be shown and logged.
    Public,
    /// The value is sealed in the store, and never shown.
    Secret,
    /// The value may be shown. It is the path of a file with a secret, or of one that is sent to a server, so no
    /// command can set it.
    SecretFile,
}

/// Properties of a setting that do not follow from its type. All keys are those of the same section.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Declaration {
    pub(crate) key: &'static str,
    pub(crate) scope: Scope,
    pub(crate) secrecy: Secrecy,
    /// Keys that name the server which receives the secret. A secret URL names its own receiver.
    pub(crate) sent_to: &'static [&'static str],
    /// Key of the user name or access key that is invalid without the secret.
    pub(crate) login: Option<&'static str>,
    /// Key that takes the secret itself, in place of its file.
    pub(crate) file_of: Option<&'static str>,
    /// Whether a setting of the backup belongs to its schedule, and not to its place or its keys.
    pub(crate) is_schedule: bool,
}

/// Struct whose fields are settings. [`section!`] implements this trait.
pub(crate) trait Section {
    /// Returns the declarations in the order of the fields.
    fn declarations(&self) -> &'static [Declaration];

    /// Returns the field of a setting.
    fn field(&self, key: &str) -> Option<&dyn Any>;

    /// Takes the store-wide settings from `stored`, and keeps those of the node.
    fn take_store_wide(&mut self, stored: Self)
    where
        Self: Sized;
}

impl Declaration {
    pub(crate) const fn new(key: &'static str, scope: Scope, secrecy: Secrecy) -> Self {
        Self {
            key,
            scope,
            secrecy,
            sent_to: &[],
            login: None,
            file_of: None,
            is_schedule: false,
        }
    }
}

/// Creates the [`Declaration`] of a key, from the same words as `#[setting(…)]` has.
macro_rules! declare {
    ($key:expr, $scope:ident, $secrecy:ident $(, $property:ident = $value:expr)*) => {
        $crate::declaration::Declaration {
            $($property: $value,)*
            ..$crate::declaration::Declaration::new(
                $key,
                $crate::declaration::Scope::$scope,
                $crate::declaration::Secrecy::$secrecy,
            )
        }
    };
}

/// Defines a struct of settings, and implements [`Section`]. The block `with` has fields that are no settings.
macro_rules! section {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident {
            $(
                $(#[doc = $doc:literal])*
                #[setting($scope:ident, $($word:tt)+)]
                $visibility:vis $field:ident: $type:ty,
            )+
        }
        $(with { $($other:tt)+ })?
    ) => {
        $(#[$attribute])*
        pub struct $name {
            $($(#[doc = $doc])* $visibility $field: $type,)+
            $($($other)+)?
        }

        impl $name {
            pub(crate) const DECLARATIONS: &[$crate::declaration::Declaration] =
                &[$($crate::declaration::declare!(stringify!($field), $scope, $($word)+)),+];
        }

        impl $crate::declaration::Section for $name {
            fn declarations(&self) -> &'static [$crate::declaration::Declaration] {
                Self::DECLARATIONS
            }

            fn field(&self, key: &str) -> Option<&dyn std::any::Any> {
                match key {
                    $(stringify!($field) => Some(&self.$field),)+
                    _ => None,
                }
            }

            fn take_store_wide(&mut self, stored: Self) {
                $(if $crate::declaration::Scope::$scope != $crate::declaration::Scope::Node {
                    self.$field = stored.$field;
                })+
            }
        }
    };
}

/// Defines the struct of all sections, each of which must be a [`Section`]. The block `with` has its other fields.
macro_rules! sections {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident {
            $($(#[doc = $doc:literal])* pub $field:ident: $type:ty,)+
        }
        with { $($other:tt)+ }
    ) => {
        $(#[$attribute])*
        pub struct $name {
            $($(#[doc = $doc])* pub $field: $type,)+
            $($other)+
        }

        impl $name {
            /// Returns the section with a fixed name.
            fn section(&self, name: &str) -> Option<&dyn $crate::declaration::Section> {
                match name {
                    $(stringify!($field) => Some(&self.$field),)+
                    _ => None,
                }
            }
        }
    };
}

pub(crate) use {declare, section, sections};
