//! Sessions with a scripted server. The suite for receivers has those with a real one.

use std::io::Write;
use std::sync::Arc;

use cairn_config::{Config, Environment};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

use crate::{Channels, Notice, SendError};

/// Replies of a server, and the lines that it has received.
struct Script {
    hello: &'static str,
    login: &'static str,
    received: String,
}

impl Script {
    fn new(hello: &'static str, login: &'static str) -> Self {
        Self {
            hello,
            login,
            received: String::new(),
        }
    }

    /// Replies to commands. Returns whether the last one was `STARTTLS`.
    async fn reply(&mut self, stream: impl AsyncRead + AsyncWrite + Unpin) -> bool {
        let mut lines = BufReader::new(stream).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            self.received.extend([line.as_str(), "\n"]);
            let reply = match line.split(' ').next().unwrap() {
                "EHLO" => self.hello,
                "AUTH" => self.login,
                "STARTTLS" => "220 go on\r\n554 added by an attacker\r\n",
                "RCPT" if line.contains("gone@") => "550 no such user\r\n",
                "MAIL" | "RCPT" | "." | "QUIT" => "250 ok\r\n",
                "DATA" => "354 go on\r\n",
                _ => continue,
            };
            lines.get_mut().write_all(reply.as_bytes()).await.unwrap();
            lines.get_mut().flush().await.unwrap();
            if line == "STARTTLS" {
                return true;
            }
        }
        false
    }

    /// Sends a test mail to this server, as user `me` with the password `hush`.
    async fn run(&mut self, scheme: &str, recipients: &str) -> Result<(), SendError> {
        let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let mut ca_file = tempfile::NamedTempFile::new().unwrap();
        ca_file.write_all(issued.cert.pem().as_bytes()).unwrap();
        let key = PrivatePkcs8KeyDer::from(issued.signing_key.serialize_der());
        let tls = ServerConfig::builder_with_provider(cairn_remote::tls_algorithms())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![issued.cert.der().clone()], key.into())
            .unwrap();
        let tls = TlsAcceptor::from(Arc::new(tls));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let environment = Environment::from_pairs(&[
            ("CAIRN_ALERTS_SMTP_URL", &url),
            ("CAIRN_ALERTS_SMTP_USER", "me"),
            ("CAIRN_ALERTS_SMTP_PASSWORD", "hush"),
            ("CAIRN_ALERTS_MAIL_TO", recipients),
            ("CAIRN_ALERTS_CA_FILE", ca_file.path().to_str().unwrap()),
        ]);
        let channels = Channels::new(&Config::load(None, &environment).unwrap()).unwrap();
        let serving = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            if scheme == "smtps" {
                let mut secured = tls.accept(stream).await.unwrap();
                secured.write_all(b"220 hello\r\n").await.unwrap();
                self.reply(secured).await;
                return;
            }
            stream.write_all(b"220 hello\r\n").await.unwrap();
            if self.reply(&mut stream).await {
                self.reply(tls.accept(stream).await.unwrap()).await;
            }
        };
        let notice = Notice::example(crate::Change::Begun, "/mnt/d2");
        tokio::join!(channels.list[0].send(&notice), serving).0
    }
}

const WITH_TLS: &str = "250-server\r\n250-STARTTLS\r\n250 AUTH PLAIN\r\n";
const WITHOUT_TLS: &str = "250-server\r\n250 AUTH PLAIN\r\n";
const ACCEPTED: &str = "235 ok\r\n";

#[tokio::test]
async fn mail_arrives_with_each_kind_of_protection() {
    for scheme in ["smtp", "smtps", "smtp+plain"] {
        let mut server = Script::new(WITH_TLS, ACCEPTED);
        server.run(scheme, "a@b.invalid").await.unwrap();
        let (before, after) = server.received.split_once("AUTH PLAIN").unwrap();
        assert_eq!(before.contains("STARTTLS"), scheme == "smtp");
        assert!(after.contains("Subject: [Cairn nas] Problem: Disk missing: /mnt/d2"));
    }
}

#[tokio::test]
async fn server_without_starttls_gets_no_password() {
    let mut server = Script::new(WITHOUT_TLS, ACCEPTED);
    let error = server.run("smtp", "a@b.invalid").await.unwrap_err();
    assert!(error.to_string().contains("does not offer STARTTLS"));
    assert!(!server.received.contains("AUTH"));
}

#[tokio::test]
async fn rejected_login_is_quoted_without_the_password() {
    let mut server = Script::new(WITHOUT_TLS, "535 wrong: AG1lAGh1c2g= hush\r\n");
    let error = server.run("smtp+plain", "a@b.invalid").await.unwrap_err();
    let expected = "rejected the login (535 wrong: *** ***): check alerts.smtp_user";
    assert!(error.to_string().contains(expected), "{error}");
}

#[tokio::test]
async fn refusals_of_the_greeting_and_of_large_providers_get_their_own_advice() {
    let google = "421 4.7.0 Try again later, closing connection. (EHLO) - gsmtp\r\n";
    let disabled =
        "535 5.7.139 Authentication unsuccessful, SmtpClientAuthentication is disabled\r\n";
    let ended = "550 5.7.30 Basic authentication is not supported for Client Submission.\r\n";
    for (hello, login, advice) in [
        ("550 bad name\r\n", ACCEPTED, "domain of alerts.mail_from"),
        (google, ACCEPTED, "relay service of Google Workspace"),
        (WITHOUT_TLS, disabled, "send through a connector"),
        (WITHOUT_TLS, ended, "send through a connector"),
        ("250-server\r\n250 AUTH XOAUTH2\r\n", ACCEPTED, "connector"),
    ] {
        let mut server = Script::new(hello, login);
        let error = server.run("smtp+plain", "a@b.invalid").await.unwrap_err();
        assert!(error.to_string().contains(advice), "{error}");
        assert!(!server.received.contains("[127.0.0.1]"));
    }
}

#[tokio::test]
async fn rejected_recipient_does_not_stop_the_mail_to_the_others() {
    for (recipients, is_sent) in [
        ("gone@b.invalid, a@b.invalid", true),
        ("gone@b.invalid", false),
    ] {
        let mut server = Script::new(WITHOUT_TLS, ACCEPTED);
        let error = server.run("smtp+plain", recipients).await.unwrap_err();
        assert!(
            error
                .to_string()
                .contains("gone@b.invalid (550 no such user)"),
            "{error}"
        );
        assert_eq!(error.is_partial(), is_sent);
        assert_eq!(server.received.contains("Subject:"), is_sent);
    }
}
