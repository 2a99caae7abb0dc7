//! TLS handshakes, and descriptions of their failures for operators.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use tokio::io::AsyncWriteExt;
use tokio_rustls::rustls::client::UnbufferedClientConnection;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::server::UnbufferedServerConnection;
use tokio_rustls::rustls::{self, AlertDescription, InvalidMessage};

use super::records::Side;
use super::{ClientSession, CredentialsError, ExpectedServer, ServerSession, Tls, TlsStream};
use crate::socket::CountedStream;

/// Failure of a handshake.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// One side does not accept the other. An operator has to correct that.
    #[error("{0}")]
    Rejected(String),
    /// The connection broke, for example because the peer stopped or only probed the port.
    #[error(transparent)]
    Broken(io::Error),
}

impl Tls {
    /// Runs the handshake of a client. Succeeds only if the server has accepted this process too.
    pub(crate) async fn connect(
        &self,
        stream: CountedStream,
        expected: &ExpectedServer,
    ) -> Result<(TlsStream, ServerSession), HandshakeError> {
        let credentials = self.credentials();
        // rustls requires a host, which is neither sent nor checked.
        let host = ServerName::from(std::net::IpAddr::from(Ipv4Addr::UNSPECIFIED));
        let connection = UnbufferedClientConnection::new(Arc::clone(&credentials.client), host)?;
        let mut stream = TlsStream::new(stream, Side::Client(connection));
        stream.handshake().await?;
        let chain = stream.session().peer_certificates().unwrap_or_default();
        let session = ServerSession::new(self, credentials, chain, expected)
            .map_err(HandshakeError::Rejected)?;
        // In TLS 1.3, the client's handshake ends before the server has seen the client's certificate. A
        // server that accepts it begins HTTP/2 with its settings. Waiting for them makes a rejection a failure
        // to connect, which proves that no call was sent.
        stream.await_data().await?;
        Ok((stream, session))
    }

    /// Runs the handshake of a server. Calls `on_failure` as soon as it fails, and then waits until the client
    /// closes the connection: closing it with unread data would reset it, and the client could lose the alert
    /// with the reason.
    pub(crate) async fn accept(
        &self,
        stream: CountedStream,
        on_failure: impl FnOnce(HandshakeError),
    ) -> Option<(TlsStream, ClientSession)> {
        let credentials = self.credentials();
        let connection = match UnbufferedServerConnection::new(Arc::clone(&credentials.server)) {
            Ok(connection) => connection,
            Err(error) => {
                on_failure(error.into());
                return None;
            }
        };
        let mut stream = TlsStream::new(stream, Side::Server(connection));
        if let Err(error) = stream.handshake().await {
            on_failure(error.into());
            let mut socket = stream.into_socket();
            if socket.shutdown().await.is_ok() {
                // An error also means that the client is gone.
                let _ = tokio::io::copy(&mut socket, &mut tokio::io::sink()).await;
            }
            return None;
        }
        let chain = stream.session().peer_certificates().unwrap_or_default();
        let session = ClientSession::new(self, credentials, chain)
            .map_err(|reason| on_failure(HandshakeError::Rejected(reason)))
            .ok()?;
        Some((stream, session))
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        match error.downcast::<rustls::Error>() {
            Ok(error) => error.into(),
            Err(error) => Self::Broken(error),
        }
    }
}

impl From<rustls::Error> for HandshakeError {
    fn from(error: rustls::Error) -> Self {
        Self::Rejected(describe(error))
    }
}

fn describe(error: rustls::Error) -> String {
    match error {
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the peer does not use TLS, but this process does: set tls.ca_file, tls.certificate_file and \
             tls.key_file in all processes of the cluster"
                .to_owned()
        }
        rustls::Error::InvalidCertificate(_) => {
            format!("the peer's certificate {}", describe_certificate(error))
        }
        rustls::Error::AlertReceived(
            AlertDescription::UnknownCA | AlertDescription::DecryptError,
        ) => "the certificate of this process is not signed by a CA in the peer's tls.ca_file"
            .to_owned(),
        rustls::Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the peer rejects the certificate of this process as expired or not valid yet: renew it, or \
             correct the clocks"
                .to_owned()
        }
        error => error.to_string(),
    }
}

/// Describes why a peer's certificate fails verification. The text follows "the certificate".
pub(super) fn describe_certificate(error: rustls::Error) -> String {
    match CredentialsError::from(error) {
        CredentialsError::Expired => "has expired".to_owned(),
        CredentialsError::NotValidYet => "is not valid yet: compare the clocks".to_owned(),
        CredentialsError::Untrusted => "is not signed by a CA in tls.ca_file".to_owned(),
        error => format!("is invalid: {error}"),
    }
}
