//! Certificates by host name.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::{ports, wait};
use cairn_remote::tls_algorithms;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::Site;
use crate::encryption_keys::TIMEOUT;

/// Returns the status of the first page, for a visitor who trusts only `certificate`.
fn visit(
    address: SocketAddr,
    host: &'static str,
    certificate: &rcgen::Certificate,
) -> io::Result<String> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(tls_algorithms())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connection = ClientConnection::new(Arc::new(config), host.try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(connection, TcpStream::connect(address)?);
    write!(stream, "GET / HTTP/1.1\r\nhost: {host}\r\n\r\n")?;
    let mut line = [0; 12];
    stream.read_exact(&mut line)?;
    Ok(String::from_utf8_lossy(&line[9..]).into_owned())
}

#[test]
fn certificates_are_chosen_by_name_and_follow_their_folders() {
    let directory = Scratch::new("website-certificates");
    let address = ports::free();
    let issue = |folder: &str, name: &str, days: u64| {
        let folder = directory.path().join(folder);
        let key = rcgen::KeyPair::generate().unwrap();
        let mut parameters = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        let end = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_hours(24 * days + 1);
        parameters.not_after = rcgen::date_time_ymd(1970, 1, 1) + end;
        let certificate = parameters.self_signed(&key).unwrap();
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("tls.crt"), certificate.pem()).unwrap();
        fs::write(folder.join("tls.key"), key.serialize_pem()).unwrap();
        certificate
    };
    let wildcard = issue("a", "*.sites.example", 90);
    issue("forgotten", "bucket.sites.example", 1);
    let site = Site::start(
        "website-https",
        &[
            ("CAIRN_WEBSITE_TLS_ADDRESS", &address.to_string()),
            (
                "CAIRN_WEBSITE_CERTIFICATE_DIRECTORY",
                directory.path().to_str().unwrap(),
            ),
            ("CAIRN_WEBSITE_DOMAINS", "localhost,sites.example"),
            ("CAIRN_WEBSITE_REDIRECT_TO_HTTPS", "true"),
        ],
    );
    site.expect(&[
        (
            "/a?b",
            301,
            &format!("https://bucket.localhost:{}/a?b", address.port()),
        ),
        ("/.well-known/acme-challenge/a", 404, "NoSuchKey"),
    ]);
    assert!(visit(address, "own.example", &wildcard).is_err());
    fs::write(directory.path().join("a/tls.key"), "damaged").unwrap();
    // A new certificate, and its renewal.
    for (days, is_due) in [(20, true), (90, false)] {
        let own = issue("b", "own.example", days);
        assert_eq!(
            wait::poll(TIMEOUT, || visit(address, "own.example", &own).ok()).unwrap(),
            "404"
        );
        let finding = "website.certificate_directory/b of the server expires in 20 days";
        let is_reported_rightly = || {
            let status = site.server.admin_status();
            status.contains(finding) == is_due && !status.contains("forgotten")
        };
        assert!(wait::until(TIMEOUT, is_reported_rightly));
    }
    assert_eq!(
        visit(address, "bucket.sites.example", &wildcard).unwrap(),
        "200"
    );
    assert!(site.server.log().contains("the private key is not PEM"));
}
