//! Release of the Helm chart. The names of its Secrets are read from its workloads, so no values are needed.

use std::cell::OnceCell;
use std::rc::Rc;

use anyhow::{Context, Result, ensure};
use cairn_admin::keys::secrets::SecretGroup;
use cairn_admin_api::status::ClusterStatus;
use cairn_rpc::identity::Role;
use serde::Deserialize;
use serde_json::{Value, json};

use super::super::folders::secret::{Kubectl, Secret};
use super::super::folders::{Folder, StoredFile};
use super::super::program;
use super::super::root_keys::{ACCESS_KEY, RootPair, SECRET_KEY};
use super::super::waiting::{Waiter, require_up};
use super::{Certification, MasterKeyFiles, Recipient, Site, stopped_at};
use crate::operator::report_line;

/// Components with root keys, in the order of their restarts. The controller follows the gateways that it calls.
const RESTART_ORDER: [&str; 5] = ["meta", "storage", "gateway", "dev", "controller"];

/// Components that the cluster may be unable to spare. Kubernetes goes on after a refusal of `prepare-stop`, so their
/// pods are restarted one by one from here.
const NODES: [&str; 2] = ["meta", "storage"];

/// Longest wait of a node for its turn to stop, as in `cairn-cluster restart`.
const STOP_TIMEOUT: &str = "--timeout=2m";

/// Annotation of the other pods with the access key of their root keys. A new value restarts the pods, and the same
/// value does not.
const ROOT_KEYS_ANNOTATION: &str = "cairn/root-access-key";

/// Directory in which the pods mount the Secret with the master key.
const MASTER_KEY_MOUNT: &str = "/etc/cairn/master-key/";

pub(in super::super) struct Kubernetes {
    kubectl: Kubectl,
    workloads: Vec<Workload>,
    /// Workload that serves S3.
    frontend: Workload,
    /// Secret with the root keys, once it has been read.
    root_secret: OnceCell<Rc<Secret>>,
}

/// `StatefulSet`, Deployment or `CronJob`.
#[derive(Clone, Deserialize)]
struct Workload(Value);

#[derive(Deserialize)]
struct WorkloadList {
    items: Vec<Workload>,
}

impl Kubernetes {
    pub(in super::super) fn open(release: &str, namespace: Option<String>) -> Result<Self> {
        let kubectl = Kubectl { namespace };
        let selector = format!("--selector=cairn/release={release}");
        let list: WorkloadList = kubectl.get(&["statefulsets,deployments,cronjobs", &selector])?;
        let mut workloads = list.items.iter();
        let frontend = workloads.find(|workload| matches!(workload.component(), "gateway" | "dev"));
        let frontend = frontend.cloned().with_context(|| {
            format!("the namespace has no store of the release {release}: see `helm list`, and --namespace")
        })?;
        Ok(Self {
            kubectl,
            workloads: list.items,
            frontend,
            root_secret: OnceCell::new(),
        })
    }

    fn secret(&self, name: &str) -> Result<Rc<Secret>> {
        Secret::open(&self.kubectl, name).map(Rc::new)
    }

    fn of_component<'a>(&'a self, component: &'a str) -> impl Iterator<Item = &'a Workload> {
        let workloads = self.workloads.iter();
        workloads.filter(move |workload| workload.component() == component)
    }

    /// Returns the Secret with the root keys, and its entries for the access key and the secret key.
    fn root_entries(&self) -> Result<(Rc<Secret>, [&str; 2])> {
        let (name, entries) = self.frontend.key_entries()?;
        let secret = match self.root_secret.get() {
            Some(secret) => Rc::clone(secret),
            None => self.secret(name)?,
        };
        let secret = Rc::clone(self.root_secret.get_or_init(|| secret));
        Ok((secret, entries))
    }

    /// Returns the Secret and the entries of a workload's storage keys; `None` if it has the root keys.
    fn own_key_entries<'a>(
        &self,
        workload: &'a Workload,
    ) -> Result<Option<(&'a str, [&'a str; 2])>> {
        let (name, entries) = workload.key_entries()?;
        Ok((name != self.frontend.key_entries()?.0).then_some((name, entries)))
    }

    /// Restarts those pods of a `StatefulSet` that lack the new keys, each only when the cluster can spare it.
    fn restart_nodes(&self, workload: &Workload, pair: &RootPair, waiter: &Waiter) -> Result<()> {
        let for_storage = self.own_key_entries(workload)?.map(|_| pair.for_storage());
        let secret_key = for_storage.as_ref().unwrap_or(pair).secret_key.expose();
        let name = workload.text("/metadata/name");
        for ordinal in 0..workload.number("/spec/replicas") {
            let pod = format!("pod/{name}-{ordinal}");
            let has_keys = || -> Result<bool> {
                // The image has no `printenv`.
                let variables = self.exec(&pod, &["env"])?;
                let expected = format!("{SECRET_KEY}={secret_key}");
                Ok(variables.lines().any(|line| line == expected))
            };
            if waiter.until(has_keys)? {
                continue;
            }
            report_line(&format!("restarting {pod}"));
            self.stop(&pod).with_context(|| stopped_at(&pod))?;
            waiter.until(|| {
                ensure!(has_keys()?, "{pod} has not restarted yet");
                self.require_rolled_out(workload)
            })?;
        }
        waiter.until(|| self.require_rolled_out(workload))
    }

    /// Deletes the pod of a node. If the cluster cannot spare the node, returns it to work, and fails.
    fn stop(&self, pod: &str) -> Result<()> {
        let prepare = |option| self.exec(pod, &["cairn", "admin", "node", "prepare-stop", option]);
        if let Err(refusal) = prepare(STOP_TIMEOUT) {
            let cancelled = prepare("--cancel");
            cancelled.with_context(|| format!("{refusal:#}; cancel the stop"))?;
            return Err(refusal);
        }
        program::run(&mut self.kubectl.command(&["delete", pod]), "").map(drop)
    }

    /// Runs a command in a pod, and returns its output if it succeeds.
    fn exec(&self, pod: &str, command: &[&str]) -> Result<String> {
        let mut kubectl = self.kubectl.command(&["exec", pod, "--"]);
        program::run(kubectl.args(command), "").with_context(|| pod.to_owned())
    }

    /// Fails unless all pods of a workload are new and ready, and all nodes are up.
    fn require_rolled_out(&self, workload: &Workload) -> Result<()> {
        let reference = workload.reference();
        let present: Workload = self.kubectl.get(&[&reference])?;
        ensure!(
            present.is_rolled_out(),
            "not all pods of {reference} are new and ready"
        );
        require_up(&self.status()?, |_| true)
    }

    /// Returns the recipients in a line `SECRET ROLE WORKLOAD REPLICAS` of the variable `CERTIFICATES`, which the
    /// chart's `secrets.sh` describes.
    fn recipients(&self, line: &str) -> Result<Vec<Recipient>> {
        let invalid =
            || format!("the job that renews the certificates has an invalid line: {line}");
        let words: Vec<&str> = line.split_whitespace().collect();
        let [secret, role, workload, replicas] = words.try_into().ok().with_context(invalid)?;
        let role = Role::parse(role).with_context(invalid)?;
        let replicas: u32 = replicas.parse().with_context(invalid)?;
        let folder: Rc<dyn Folder> = self.secret(secret)?;
        let recipient = |node: String, stem: String| Recipient {
            role,
            node,
            folder: Rc::clone(&folder),
            stem,
        };
        if role == Role::Gateway {
            return Ok(vec![recipient(format!("{workload}-*"), "tls".to_owned())]);
        }
        let pods = (0..replicas).map(|ordinal| format!("{workload}-{ordinal}"));
        Ok(pods.map(|pod| recipient(pod.clone(), pod)).collect())
    }
}

impl Site for Kubernetes {
    fn secrets(&self) -> Result<Vec<SecretGroup>> {
        let frontend = self.frontend.reference();
        let arguments = [
            "exec", &frontend, "--", "cairn", "admin", "key", "secrets", "--json",
        ];
        let output = program::run(&mut self.kubectl.command(&arguments), "")?;
        serde_json::from_str(&output).context("parse the secrets")
    }

    fn status(&self) -> Result<ClusterStatus> {
        let frontend = self.frontend.reference();
        let arguments = [
            "exec", &frontend, "--", "cairn", "admin", "status", "--json",
        ];
        // The exit code is not 0 if the status has problems.
        let output = program::attempt(&mut self.kubectl.command(&arguments), "")?;
        serde_json::from_slice(&output.stdout)
            .map_err(|_| program::failure(&output).context(frontend))
    }

    fn master_key_files(&self) -> Result<MasterKeyFiles> {
        let path = self
            .frontend
            .variable("CAIRN_CLUSTER_MASTER_KEY_FILE", "/value");
        let entry = path
            .ok()
            .and_then(|path| path.strip_prefix(MASTER_KEY_MOUNT));
        let volume = self.frontend.named("/volumes", "master-key");
        let secret = volume.and_then(|volume| volume.pointer("/secret/secretName")?.as_str());
        let (secret, entry) = secret.zip(entry).with_context(|| {
            format!(
                "the pod keeps the master key on its volume, so run: kubectl exec {} -- cairn admin rotate master-key",
                self.frontend.reference()
            )
        })?;
        Ok(MasterKeyFiles {
            main: StoredFile::new(self.secret(secret)?, entry),
            copies: Vec::new(),
        })
    }

    fn certification(&self) -> Result<Certification> {
        let job = self.of_component("renew").next().context(
            "the release has no built-in CA: it is a single pod, or tls.mode takes the certificates from elsewhere",
        )?;
        let mut recipients = Vec::new();
        for line in job.variable("CERTIFICATES", "/value")?.lines() {
            recipients.extend(self.recipients(line)?);
        }
        let days = job.variable("CERTIFICATE_DAYS", "/value")?;
        Ok(Certification {
            authority: self.secret(job.variable("CA_SECRET", "/value")?)?,
            days: days.parse().context("parse CERTIFICATE_DAYS")?,
            recipients,
        })
    }

    fn root_keys_file(&self) -> Result<StoredFile> {
        let (secret, [_, secret_key]) = self.root_entries()?;
        Ok(StoredFile::new(secret, secret_key))
    }

    fn install_root_keys(&self, pair: &RootPair, waiter: &Waiter) -> Result<()> {
        let (secret, entries) = self.root_entries()?;
        waiter.until(|| require_up(&self.status()?, |_| true))?;
        // These come first, because a tool may manage their Secret, which refuses the rotation.
        for workload in self.of_component("storage") {
            if let Some((name, entries)) = self.own_key_entries(workload)? {
                store_pair(&*self.secret(name)?, entries, &pair.for_storage())?;
            }
        }
        store_pair(&secret, entries, pair)?;
        let annotations = json!({ROOT_KEYS_ANNOTATION: pair.access_key});
        let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
        let components = RESTART_ORDER.into_iter();
        for workload in components.flat_map(|component| self.of_component(component)) {
            if NODES.contains(&workload.component()) {
                self.restart_nodes(workload, pair, waiter)?;
                continue;
            }
            let reference = workload.reference();
            report_line(&format!("restarting {reference}"));
            let _: Workload = self.kubectl.patch(&reference, &patch)?;
            waiter.until(|| self.require_rolled_out(workload))?;
        }
        Ok(())
    }
}

impl Workload {
    fn text(&self, pointer: &str) -> &str {
        let value = self.0.pointer(pointer);
        value.and_then(Value::as_str).unwrap_or_default()
    }

    fn component(&self) -> &str {
        self.text("/metadata/labels/app.kubernetes.io~1component")
    }

    /// Returns `KIND/NAME`.
    fn reference(&self) -> String {
        let kind = self.text("/kind").to_lowercase();
        format!("{kind}/{}", self.text("/metadata/name"))
    }

    /// Returns the last item with this name in a list of the pods' specification.
    fn named(&self, list: &str, name: &str) -> Option<&Value> {
        let of_job = self.0.pointer("/spec/jobTemplate");
        let pod = of_job.unwrap_or(&self.0).pointer("/spec/template/spec")?;
        let mut items = pod.pointer(list)?.as_array()?.iter();
        items.rfind(|item| item.get("name").is_some_and(|found| found == name))
    }

    /// Returns a field of a variable of the first container.
    fn variable(&self, name: &str, field: &str) -> Result<&str> {
        let variable = self.named("/containers/0/env", name);
        let value = variable.and_then(|variable| variable.pointer(field)?.as_str());
        value.with_context(|| format!("{} does not set {name} as the chart does", self.reference()))
    }

    /// Returns the name of the Secret with the pods' keys, and its entries for the access key and the secret key.
    fn key_entries(&self) -> Result<(&str, [&str; 2])> {
        let name = self.variable(SECRET_KEY, "/valueFrom/secretKeyRef/name")?;
        let entry = |variable| self.variable(variable, "/valueFrom/secretKeyRef/key");
        Ok((name, [entry(ACCESS_KEY)?, entry(SECRET_KEY)?]))
    }

    fn number(&self, pointer: &str) -> u64 {
        self.0.pointer(pointer).and_then(Value::as_u64).unwrap_or(0)
    }

    /// Whether the number of pods is as specified, and all are ready and have the newest template.
    fn is_rolled_out(&self) -> bool {
        let number = |pointer: &str| self.number(pointer);
        let counts = [
            "/status/replicas",
            "/status/updatedReplicas",
            "/status/availableReplicas",
        ];
        number("/status/observedGeneration") >= number("/metadata/generation")
            && counts
                .into_iter()
                .all(|count| number(count) == number("/spec/replicas"))
    }
}

/// Writes a pair to the entries for the access key and the secret key.
fn store_pair(secret: &Secret, [access_key, secret_key]: [&str; 2], pair: &RootPair) -> Result<()> {
    secret.write(&[
        (access_key, &pair.access_key),
        (secret_key, pair.secret_key.expose()),
    ])
}
