//! Renewal of the certificates between the roles, and replacement of their CA.
//!
//! A new CA takes three rounds of certificates. Processes with the files of two consecutive rounds accept each
//! other, so a round begins only when all processes have loaded the previous one:
//!
//! | round | `ca.crt` trusts | `ca.key` signs |
//! |---|---|---|
//! | 1 | both CAs | as the old CA |
//! | 2 | both CAs | as the new CA |
//! | 3 | the new CA | as the new CA |
//!
//! These two files show the round. So the command resumes there, and other tools that issue a certificate meanwhile,
//! such as `cairn-cluster pack` and the jobs of the Helm chart, issue one of that round.

use std::collections::BTreeSet;
use std::rc::Rc;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin_api::status::{CertificateStatus, ClusterStatus, NodeState};
use cairn_admin_api::units::{Time, counted};
use cairn_rpc::tls::{Credentials, Holder};

use super::Outcome;
use super::folders::StoredFile;
use super::sites::{Certification, Recipient, Site};
use super::waiting::{Waiter, require_up};
use crate::ca::authority::{Authority, certificate_of, generate_key, parse_key, self_signed};
use crate::ca::files::{CA_CERTIFICATE, CA_KEY};
use crate::ca::{AUTHORITY_DAYS, now, period};
use crate::operator::report_line;

/// Gives all processes new certificates. Needs no running process until then, because expired certificates may have
/// stopped the cluster.
pub(super) fn renew(site: &dyn Site, waiter: &Waiter) -> Result<Outcome> {
    let certification = site.certification()?;
    let authority = certification.open_authority()?;
    ensure!(
        authority.expiry > now(),
        "the CA has expired: replace it with `cairn admin rotate authority`"
    );
    let ids = certification.distribute(&authority)?;
    waiter.until(|| require_loaded(&site.status()?, &ids))?;
    let end = period(certification.days).end.min(authority.expiry);
    let line = format!(
        "Installed {}, valid until {}.",
        counted(ids.len() as u64, "new certificate"),
        Time(end.as_secs() * 1_000)
    );
    Ok(Outcome {
        lines: vec![line],
        ..Outcome::default()
    })
}

/// Replaces the CA and all certificates.
pub(super) fn replace_authority(site: &dyn Site, waiter: &Waiter) -> Result<Outcome> {
    let certification = site.certification()?;
    let trusted_file = certification.file(CA_CERTIFICATE);
    let key_file = certification.file(CA_KEY);
    let run_round = |title: &str| {
        report_line(title);
        let ids = certification.distribute(&certification.open_authority()?)?;
        waiter.until(|| {
            let status = site.status()?;
            require_up(&status, |_| true)?;
            require_loaded(&status, &ids)
        })
    };
    let present = certification.open_authority()?;
    let next = key_file.next();
    let new_pem = next.read_or_create(generate_key)?;
    let new_key = parse_key(&new_pem, &next.to_string())?;

    let new_certificate = if let Some(pem) = certificate_of(&new_key, &present.trusted) {
        pem
    } else {
        let pem = self_signed(&new_key, &present.cluster, period(AUTHORITY_DAYS))?;
        trusted_file.write(&format!("{}\n{pem}", present.trusted.trim_end()))?;
        pem
    };
    if key_file.require()? != new_pem {
        // With an expired CA, no process reaches another, and there is nothing to preserve.
        if present.expiry > now() {
            run_round("round 1 of 3: trusting the new CA")?;
        }
        key_file.write(&new_pem)?;
    }
    if trusted_file.require()? != new_certificate {
        run_round("round 2 of 3: installing certificates of the new CA")?;
        trusted_file.write(&new_certificate)?;
    }
    run_round("round 3 of 3: locking out the old CA")?;
    next.remove()?;
    Ok(Outcome {
        lines: vec![format!(
            "The CA is new, and no process accepts an earlier certificate. If you keep a copy of the CA, replace it by \
             {trusted_file} and {key_file}."
        )],
        files: vec![trusted_file.to_string(), key_file.to_string()],
        ..Outcome::default()
    })
}

impl Certification {
    fn file(&self, name: &str) -> StoredFile {
        StoredFile::new(Rc::clone(&self.authority), name)
    }

    fn open_authority(&self) -> Result<Authority> {
        let trusted = self.file(CA_CERTIFICATE);
        let key = self.file(CA_KEY);
        let key = parse_key(&key.require()?, &key.to_string())?;
        Authority::new(trusted.require()?, key, &trusted.to_string())
    }

    /// Installs a new certificate for each recipient, and returns their ids. A recipient that fails does not keep the
    /// others from getting theirs.
    fn distribute(&self, authority: &Authority) -> Result<BTreeSet<String>> {
        let mut ids = BTreeSet::new();
        let mut failures = BTreeSet::new();
        for recipient in &self.recipients {
            match install(authority, recipient, self.days) {
                Ok(id) => ids.insert(CertificateStatus::id_text(id)),
                Err(error) => failures.insert(format!("{error:#}")),
            };
        }
        let failures: Vec<String> = failures.into_iter().collect();
        ensure!(
            failures.is_empty(),
            "not all certificates are installed: {}",
            failures.join("; ")
        );
        Ok(ids)
    }
}

/// Issues and installs one certificate, and returns its id.
fn install(authority: &Authority, recipient: &Recipient, days: u64) -> Result<u64> {
    let holder = Holder::new(&authority.cluster, recipient.role, &recipient.node)?;
    let issued = authority.certify(&holder, period(days))?;
    let credentials = Credentials::new(
        authority.trusted.as_bytes(),
        issued.certificate.as_bytes(),
        issued.key.as_bytes(),
    )?;
    let stem = &recipient.stem;
    recipient.folder.write(&[
        (CA_CERTIFICATE, &authority.trusted),
        (&format!("{stem}.key"), &issued.key),
        (&format!("{stem}.crt"), &issued.certificate),
    ])?;
    Ok(credentials.id())
}

/// Fails unless every running process has loaded one of the certificates `ids`.
fn require_loaded(status: &ClusterStatus, ids: &BTreeSet<String>) -> Result<()> {
    let certificates = status.certificates.as_ref();
    let certificates = certificates.context("not all processes are known yet")?;
    for node in status
        .nodes
        .iter()
        .filter(|node| node.state == NodeState::Up)
    {
        let mut listed = certificates.iter();
        ensure!(
            listed.any(|listed| listed.role == node.role && listed.process == node.name),
            "{} {} has not reported its certificate yet",
            node.role,
            node.name
        );
    }
    for CertificateStatus { process, role, id } in certificates {
        match id {
            Some(id) if ids.contains(id) => {}
            Some(_) => bail!("{role} {process} has not loaded its new certificate yet"),
            None => bail!("{role} {process} reports no certificate: it uses no TLS"),
        }
    }
    Ok(())
}
