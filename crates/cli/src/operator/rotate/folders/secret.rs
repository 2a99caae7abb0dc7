//! Secret of Kubernetes, reached with `kubectl`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::super::program;
use super::Folder;

/// Labels and annotations of the tools that write a Secret again from a source of their own.
const MANAGER_MARKS: [&str; 5] = [
    "app.kubernetes.io/managed-by",
    "argocd.argoproj.io/tracking-id",
    "cert-manager.io/certificate-name",
    "kubectl.kubernetes.io/last-applied-configuration",
    "kustomize.toolkit.fluxcd.io/name",
];

/// The program `kubectl` with its current context.
#[derive(Clone)]
pub(in super::super) struct Kubectl {
    /// `None` for the namespace of the context.
    pub(in super::super) namespace: Option<String>,
}

/// Secret whose entries are files. It is read once, and a change fails if somebody else has changed it since.
pub(in super::super) struct Secret {
    kubectl: Kubectl,
    name: String,
    known: RefCell<SecretObject>,
}

#[derive(Deserialize)]
struct SecretObject {
    metadata: Metadata,
    /// Entries in Base64.
    #[serde(default)]
    data: BTreeMap<String, String>,
}

/// Fields of the metadata of an object that are needed here.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    resource_version: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    owner_references: Vec<Value>,
}

impl Kubectl {
    pub(in super::super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        if let Some(namespace) = &self.namespace {
            command.arg(format!("--namespace={namespace}"));
        }
        command.args(arguments);
        command
    }

    /// Returns an object or a list.
    pub(in super::super) fn get<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T> {
        parsed(self.command(&["get"]).args(arguments), "")
    }

    /// Merges `patch` into an object such as `secret/NAME`, and returns the result.
    pub(in super::super) fn patch<T: DeserializeOwned>(
        &self,
        object: &str,
        patch: &Value,
    ) -> Result<T> {
        let arguments = ["patch", object, "--type=merge", "--patch-file=/dev/stdin"];
        parsed(&mut self.command(&arguments), &patch.to_string())
    }
}

impl Secret {
    /// Reads a Secret. Fails if a tool manages it, because that tool would bring the old keys back.
    pub(in super::super) fn open(kubectl: &Kubectl, name: &str) -> Result<Self> {
        let object: SecretObject = kubectl.get(&[&format!("secret/{name}")])?;
        if let Some(mark) = object.metadata.manager_mark() {
            bail!(
                "the Secret {name} has {mark}, so Helm or another tool would undo the rotation: change the keys at \
                 their source, or remove that mark if nothing manages the Secret"
            );
        }
        Ok(Self {
            kubectl: kubectl.clone(),
            name: name.to_owned(),
            known: RefCell::new(object),
        })
    }

    /// Sets the entries, or removes those that are `None`, in one step.
    fn patch(&self, entries: &BTreeMap<&str, Option<String>>) -> Result<()> {
        let name = &self.name;
        let version = self.known.borrow().metadata.resource_version.clone();
        let patch = json!({"metadata": {"resourceVersion": version}, "data": entries});
        let patched = self.kubectl.patch(&format!("secret/{name}"), &patch);
        let advice = || format!("cannot change the Secret {name}; to resume, repeat the command");
        self.known.replace(patched.with_context(advice)?);
        Ok(())
    }
}

impl Folder for Secret {
    fn describe(&self, name: &str) -> String {
        format!("the entry {name} of the Secret {}", self.name)
    }

    fn read(&self, name: &str) -> Result<Option<String>> {
        let known = self.known.borrow();
        let decoded = known.data.get(name).map(|encoded| {
            let bytes = BASE64_STANDARD.decode(encoded).ok();
            let text = bytes.and_then(|bytes| cairn_runtime::text::decode(&bytes).ok());
            text.with_context(|| format!("{} is not text", self.describe(name)))
        });
        decoded.transpose()
    }

    fn write(&self, files: &[(&str, &str)]) -> Result<()> {
        let entries = files.iter();
        let entries = entries.map(|(name, content)| (*name, Some(BASE64_STANDARD.encode(content))));
        self.patch(&entries.collect())
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.patch(&BTreeMap::from([(name, None)]))
    }
}

impl Metadata {
    fn manager_mark(&self) -> Option<&'static str> {
        let is_set =
            |mark: &&str| self.labels.contains_key(*mark) || self.annotations.contains_key(*mark);
        let owner = (!self.owner_references.is_empty()).then_some("ownerReferences");
        MANAGER_MARKS.into_iter().find(is_set).or(owner)
    }
}

/// Runs `kubectl`, and parses its output. An error never quotes the output, which may have secrets.
fn parsed<T: DeserializeOwned>(kubectl: &mut Command, input: &str) -> Result<T> {
    let output = program::run(kubectl.arg("--output=json"), input).context("kubectl")?;
    let object = serde_json::from_str(&output).ok();
    object.context("kubectl has printed an invalid object")
}
