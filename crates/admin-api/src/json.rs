//! JSON forms of the ids and words of lower crates, which do not depend on serde. A field of such a type, or an
//! `Option` or `Vec` of one, takes `#[serde(with = "json")]`. An `Option` also needs `default`.

use cairn_crypto::KeyId;
use cairn_types::id::{ClusterId, DiskId, GroupId, NodeId, PoolId};
use cairn_types::word::{Extensible, Word};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Type that JSON holds as a string or a number.
pub trait JsonForm: Sized {
    /// String, number, or a container of them.
    type Form: Serialize + DeserializeOwned;

    /// Converts the value to its form in JSON.
    fn to_form(&self) -> Self::Form;

    /// Returns `None` for a malformed id. Every string is a valid word.
    fn from_form(form: Self::Form) -> Option<Self>;
}

/// Writes the JSON form of `value`.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<T: JsonForm, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    value.to_form().serialize(to)
}

/// Reads a value from its JSON form.
///
/// # Errors
/// For a malformed id, and those of the deserializer.
pub fn deserialize<'de, T: JsonForm, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    let form = <T::Form as Deserialize>::deserialize(from)?;
    T::from_form(form).ok_or_else(|| D::Error::custom("malformed id"))
}

impl<T: Word> JsonForm for Extensible<T> {
    type Form = String;

    fn to_form(&self) -> String {
        self.to_string()
    }

    fn from_form(form: String) -> Option<Self> {
        Some(Self::from_word(&form))
    }
}

impl<T: JsonForm> JsonForm for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        match form {
            Some(form) => T::from_form(form).map(Some),
            None => Some(None),
        }
    }
}

impl<T: JsonForm> JsonForm for Vec<T> {
    type Form = Vec<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.iter().map(T::to_form).collect()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        form.into_iter().map(T::from_form).collect()
    }
}

/// Implements `JsonForm` from rows `Id as Form: to_form, from_form;`.
macro_rules! id_forms {
    ($($id:ty as $form:ty: $to_form:expr, $from_form:expr;)*) => {$(
        impl JsonForm for $id {
            type Form = $form;

            fn to_form(&self) -> $form {
                let convert: fn($id) -> $form = $to_form;
                convert(*self)
            }

            fn from_form(form: $form) -> Option<Self> {
                let convert: fn($form) -> Option<$id> = $from_form;
                convert(form)
            }
        }
    )*};
}

id_forms! {
    ClusterId as String: |id| id.to_string(), |text| ClusterId::parse(&text).ok();
    DiskId as String: |id| id.to_string(), |text| DiskId::parse(&text).ok();
    KeyId as String: |id| id.to_string(), |text| KeyId::parse(&text);
    GroupId as u16: GroupId::get, |number| Some(GroupId::new(number));
    NodeId as u64: NodeId::get, |number| Some(NodeId::new(number));
    PoolId as u32: PoolId::get, |number| Some(PoolId::new(number));
}
