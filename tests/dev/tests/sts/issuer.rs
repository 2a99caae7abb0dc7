//! OIDC provider with HTTPS on a loopback port. It signs whatever a test gives it.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use cairn_remote::tls_algorithms;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::Fixture;

pub(super) struct Issuer {
    pub(super) url: String,
    certificate: NamedTempFile,
    site: Arc<Mutex<Site>>,
}

/// Documents that the provider serves, and the requests for them.
pub(super) struct Site {
    /// Status of all responses, which further header lines may follow.
    pub(super) status: String,
    pub(super) discovery: Value,
    pub(super) key: KeyPair,
    /// Id of an application and its own key, which is published as by Entra.
    pub(super) application: Option<(&'static str, KeyPair)>,
    pub(super) connections: usize,
    /// Request line and headers of each request.
    pub(super) requests: Vec<String>,
}

impl Issuer {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let made =
            rcgen::generate_simple_self_signed(["127.0.0.1".into(), "localhost".into()]).unwrap();
        let certificate = NamedTempFile::new().unwrap();
        std::fs::write(&certificate, made.cert.pem()).unwrap();
        let tls = ServerConfig::builder_with_provider(tls_algorithms())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![made.cert.der().clone()],
                made.signing_key.serialize_der().try_into().unwrap(),
            );
        let site = Arc::new(Mutex::new(Site {
            status: "200 OK".to_owned(),
            discovery: json!({"issuer": url, "jwks_uri": format!("{url}/keys")}),
            key: new_key(),
            application: None,
            connections: 0,
            requests: Vec::new(),
        }));
        let tls = Arc::new(tls.unwrap());
        let served = Arc::clone(&site);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // The server hangs up on a certificate that it does not trust, and on a long document.
                let _ = serve(stream, &tls, &served);
            }
        });
        Self {
            url,
            certificate,
            site,
        }
    }

    /// Starts a server that may connect to this issuer and trusts its certificate.
    pub(super) fn start_server(&self, further: &[(&str, &str)]) -> Fixture {
        let settings = [
            ("CAIRN_OUTBOUND_ALLOWED_NETWORKS", "127.0.0.1/32"),
            ("CAIRN_OUTBOUND_CA_FILE", self.ca_file()),
        ];
        Fixture::start(&[&settings, further].concat())
    }

    pub(super) fn ca_file(&self) -> &str {
        self.certificate.path().to_str().unwrap()
    }

    pub(super) fn site(&self) -> MutexGuard<'_, Site> {
        self.site.lock().unwrap()
    }

    /// Returns a token with valid claims, to which `further` is applied.
    pub(super) fn token(&self, further: &Value) -> String {
        let expiry = jiff::Timestamp::now().as_second() + 600;
        let mut claims =
            json!({"iss": self.url, "sub": "subject-canary", "aud": ["app"], "exp": expiry});
        claims
            .as_object_mut()
            .unwrap()
            .extend(further.as_object().unwrap().clone());
        let key = &self.site().key;
        sign(
            key,
            &json!({"alg": "EdDSA", "kid": jwk(key)["kid"]}),
            &encode(claims.to_string()),
        )
    }
}

pub(super) fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ED25519).unwrap()
}

pub(super) fn jwk(key: &KeyPair) -> Value {
    let point = encode(key.public_key_raw());
    json!({"kty": "OKP", "crv": "Ed25519", "kid": point[..8], "x": point})
}

pub(super) fn sign(key: &KeyPair, header: &Value, payload: &str) -> String {
    let message = format!("{}.{payload}", encode(header.to_string()));
    format!(
        "{message}.{}",
        encode(key.sign(message.as_bytes()).unwrap())
    )
}

pub(super) fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64.encode(bytes)
}

fn serve(stream: TcpStream, tls: &Arc<ServerConfig>, site: &Mutex<Site>) -> io::Result<()> {
    site.lock().unwrap().connections += 1;
    let connection = ServerConnection::new(Arc::clone(tls)).unwrap();
    let mut stream = BufReader::new(StreamOwned::new(connection, stream));
    let mut head = String::new();
    while stream.read_line(&mut head)? > 2 {}
    let mut site = site.lock().unwrap();
    let application = site
        .application
        .as_ref()
        .filter(|(id, _)| head.contains(&format!("?appid={id} ")));
    let body = if let Some((id, key)) = application {
        // One document serves for both requests.
        let url = format!(
            "{}?appid={id}",
            site.discovery["jwks_uri"].as_str().unwrap()
        );
        json!({"issuer": site.discovery["issuer"], "jwks_uri": url, "keys": [jwk(key)]}).to_string()
    } else if head.contains("/.well-known/openid-configuration ") {
        site.discovery.to_string()
    } else {
        json!({"keys": [jwk(&site.key)]}).to_string()
    };
    site.requests.push(head);
    let response = format!(
        "HTTP/1.1 {}\r\ncontent-length: {}\r\n\r\n{body}",
        site.status,
        body.len()
    );
    stream.get_mut().write_all(response.as_bytes())?;
    stream.get_mut().flush()
}
