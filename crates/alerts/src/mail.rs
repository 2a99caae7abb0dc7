//! Delivery of one mail over SMTP.

mod message;
mod providers;
#[cfg(test)]
mod tests;
mod wire;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairn_config::alerts::{MailSecurity, MailServer};
use cairn_runtime::{Secret, error_chain};
use lettre::Address;
use lettre::transport::smtp::Error as SmtpError;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt, Starttls};
use lettre::transport::smtp::extension::{ClientId, Extension, MailBodyParameter, MailParameter};
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;

use crate::{Notice, SEND_TIMEOUT, SendError};
use wire::Wire;

/// Part of [`SEND_TIMEOUT`] for the goodbye, whose outcome does not matter.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

const MECHANISMS: [Mechanism; 2] = [Mechanism::Plain, Mechanism::Login];

const CHECK_SERVER: &str = "check the scheme, host and port of alerts.smtp_url, and the firewall";

/// Mail server, with the sender and the recipients of all mails.
pub(crate) struct Mailer {
    pub(crate) server: MailServer,
    /// `None` exactly if the server is used without TLS.
    pub(crate) tls: Option<Arc<ClientConfig>>,
    /// User and password. The settings allow them without TLS only for a server on this machine.
    pub(crate) login: Option<(String, Secret<String>)>,
    /// Name of this machine in `EHLO`.
    pub(crate) own_name: ClientId,
    pub(crate) sender: Address,
    pub(crate) recipients: Vec<Address>,
}

impl Mailer {
    pub(crate) fn destination(&self) -> String {
        let recipients: Vec<_> = self.recipients.iter().map(Address::to_string).collect();
        format!("{} through {}", recipients.join(", "), self.authority())
    }

    pub(crate) async fn send(&self, notice: &Notice) -> Result<(), SendError> {
        let session = Box::pin(async {
            let mut connection = self.connect().await?;
            self.log_in(&mut connection).await?;
            let outcome = self.submit(&mut connection, notice).await;
            Ok::<_, SendError>((connection, outcome))
        });
        let limit = SEND_TIMEOUT.saturating_sub(QUIT_TIMEOUT);
        let (mut connection, outcome) = timeout(limit, session).await.map_err(|_| {
            let cause = format!("{} did not respond in time", self.authority());
            SendError::new(&cause, CHECK_SERVER)
        })??;
        timeout(QUIT_TIMEOUT, connection.abort()).await.ok();
        outcome
    }

    /// Opens a session with the configured protection. Never falls back to a weaker one.
    async fn connect(&self) -> Result<AsyncSmtpConnection, SendError> {
        let MailServer { host, port, .. } = &self.server;
        let stream = cairn_remote::connect(host, *port).await;
        let mut stream = stream.map_err(|error| self.unreachable(&error))?;
        let Some(tls) = &self.tls else {
            return self.greet(Wire::new(stream)).await;
        };
        let is_upgrade = self.server.security == MailSecurity::StartTls;
        if is_upgrade {
            let wire = Wire::new(stream);
            self.request_tls(self.greet(wire.share()).await?).await?;
            stream = wire.into_stream();
        }
        let secured = cairn_remote::start_tls(tls, host, stream).await;
        let secured = secured.map_err(|error| {
            let cause = format!("TLS with {} failed ({error})", self.authority());
            let advice = "check alerts.ca_file, and that alerts.smtp_url has the right scheme and the host \
                          that the server's certificate names";
            SendError::new(&cause, advice)
        })?;
        let wire = Wire::new(secured);
        self.greet(if is_upgrade { wire.resumed() } else { wire })
            .await
    }

    async fn greet(
        &self,
        wire: impl AsyncTokioStream + 'static,
    ) -> Result<AsyncSmtpConnection, SendError> {
        let greeting = AsyncSmtpConnection::connect_with_transport(Box::new(wire), &self.own_name);
        let greeted = greeting.await;
        greeted.map_err(|error| {
            let step = format!("the connection from {}", self.own_name);
            let advice = "check that the server accepts this machine's address and that name, which is the host's name \
                          if it has a domain, and otherwise the domain of alerts.mail_from";
            self.failure(&step, &error, advice)
        })
    }

    /// Sends `STARTTLS`. Dropping the session discards all that it has read without TLS, as RFC 3207 requires.
    async fn request_tls(&self, mut connection: AsyncSmtpConnection) -> Result<(), SendError> {
        if !connection.can_starttls() {
            let cause = format!("{} does not offer STARTTLS", self.authority());
            let advice = "check the port in alerts.smtp_url; for a local relay without TLS, write smtp+plain://";
            return Err(SendError::new(&cause, advice));
        }
        let reply = connection.command(Starttls).await;
        reply
            .map(drop)
            .map_err(|error| self.failure("STARTTLS", &error, "check the mail server's log"))
    }

    async fn log_in(&self, connection: &mut AsyncSmtpConnection) -> Result<(), SendError> {
        let Some((user, password)) = &self.login else {
            return Ok(());
        };
        let offered = connection.server_info().get_auth_mechanism(&MECHANISMS);
        if offered.is_none() {
            let cause = format!("{} offers no login with a password", self.authority());
            let advice = "use its port for submission (587 or 465); for a relay, or for a connector of Microsoft 365, \
                          remove alerts.smtp_user";
            return Err(SendError::new(&cause, advice));
        }
        let credentials = Credentials::new(user.clone(), password.expose().clone());
        let reply = connection.auth(&MECHANISMS, &credentials).await;
        reply.map(drop).map_err(|error| {
            let advice =
                "check alerts.smtp_user and the password (some providers need an app password)";
            self.failure("the login", &error, advice)
        })
    }

    /// Sends the mail to the recipients that the server accepts, so that one wrong address does not silence all.
    async fn submit(
        &self,
        connection: &mut AsyncSmtpConnection,
        notice: &Notice,
    ) -> Result<(), SendError> {
        let info = connection.server_info();
        let takes_8_bits = info.supports_feature(Extension::EightBitMime);
        let mail = message::compose(notice, &self.sender, &self.recipients, takes_8_bits);
        let body =
            (!mail.is_ascii()).then_some(MailParameter::Body(MailBodyParameter::EightBitMime));
        let start = Mail::new(Some(self.sender.clone()), body.into_iter().collect());
        connection.command(start).await.map_err(|error| {
            let advice = "check alerts.mail_from, and whether the server needs alerts.smtp_user";
            self.failure(&format!("the sender {}", self.sender), &error, advice)
        })?;
        let mut refusals = Vec::new();
        for recipient in &self.recipients {
            let command = Rcpt::new(recipient.clone(), Vec::new());
            if let Err(error) = connection.command(command).await {
                let advice = "check alerts.mail_to, and whether the server needs alerts.smtp_user";
                let failure = self.failure(&format!("the recipient {recipient}"), &error, advice);
                if error.status().is_none() {
                    return Err(failure);
                }
                refusals.push(failure);
            }
        }
        let accepted = self.recipients.len() - refusals.len();
        let refusal = match refusals.into_iter().next() {
            Some(refusal) if accepted == 0 => return Err(refusal),
            other => other,
        };
        let rejected =
            |error: SmtpError| self.failure("the mail", &error, "check the mail server's log");
        connection.command(Data).await.map_err(rejected)?;
        connection
            .message(mail.as_bytes())
            .await
            .map_err(rejected)?;
        refusal.map_or(Ok(()), |refusal| {
            Err(refusal.partial(accepted, self.recipients.len()))
        })
    }

    /// Describes a failed step. `advice` applies if the server has rejected the step with no known refusal.
    fn failure(&self, step: &str, error: &SmtpError, advice: &str) -> SendError {
        let server = self.authority();
        let reply = std::error::Error::source(error).map(ToString::to_string);
        let reply = self.without_password(reply.unwrap_or_default());
        match error.status() {
            Some(code) => SendError::new(
                &format!("{server} rejected {step} ({code} {reply})"),
                providers::advice(&reply).unwrap_or(advice),
            ),
            None => SendError::new(
                &format!("the session with {server} broke off ({reply})"),
                CHECK_SERVER,
            ),
        }
    }

    fn unreachable(&self, error: &io::Error) -> SendError {
        let cause = format!("cannot reach {} ({})", self.authority(), error_chain(error));
        SendError::new(&cause, CHECK_SERVER)
    }

    /// Removes the password from a reply, in case the server repeats a line of the login.
    fn without_password(&self, reply: String) -> String {
        let Some((user, password)) = &self.login else {
            return reply;
        };
        let password = password.expose();
        reply
            .replace(
                &BASE64_STANDARD.encode(format!("\0{user}\0{password}")),
                "***",
            )
            .replace(&BASE64_STANDARD.encode(password), "***")
            .replace(password, "***")
    }

    fn authority(&self) -> String {
        format!("{}:{}", self.server.host, self.server.port)
    }
}
