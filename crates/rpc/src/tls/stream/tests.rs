//! Tests against tokio-rustls.

use std::sync::Arc;

use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream as PeerStream;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::UnbufferedServerConnection;
use tokio_rustls::rustls::{
    CipherSuiteCommon, ClientConfig, RootCertStore, ServerConfig, SupportedCipherSuite,
    Tls13CipherSuite,
};

use super::*;

/// Returns a provider that replaces its key after every 40 records, instead of after 16 million.
fn provider() -> Arc<CryptoProvider> {
    let suite = ring::cipher_suite::TLS13_AES_128_GCM_SHA256;
    let suite = suite.tls13().unwrap();
    let common = CipherSuiteCommon {
        confidentiality_limit: 40,
        ..suite.common
    };
    let suite = Box::leak(Box::new(Tls13CipherSuite { common, ..*suite }));
    Arc::new(CryptoProvider {
        cipher_suites: vec![SupportedCipherSuite::Tls13(suite)],
        ..crate::tls::credentials::provider()
    })
}

/// Connects over a pipe that holds `pipe_len` bytes in each direction.
async fn connect(pipe_len: usize) -> (TlsStream<DuplexStream>, PeerStream<DuplexStream>) {
    let own = rcgen::generate_simple_self_signed(["node".to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
    let mut server = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key)
        .unwrap();
    server.send_tls13_tickets = 0;
    let mut roots = RootCertStore::empty();
    roots.add(own.cert.der().clone()).unwrap();
    let client = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();

    let (near, far) = duplex(pipe_len);
    let side = Side::Server(UnbufferedServerConnection::new(Arc::new(server)).unwrap());
    let mut stream = TlsStream::new(near, side);
    let peer = TlsConnector::from(Arc::new(client)).connect("node".try_into().unwrap(), far);
    let (accepted, peer) = tokio::join!(stream.handshake(), peer);
    accepted.unwrap();
    (stream, peer.unwrap())
}

/// Sends `data` in writes of `write_len` bytes and closes, while it receives everything in reads of
/// `read_len` bytes.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite,
    data: &[u8],
    (write_len, read_len): (usize, usize),
) -> Vec<u8> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let sending = async {
        for piece in data.chunks(write_len) {
            writer.write_all(piece).await.unwrap();
        }
        writer.shutdown().await.unwrap();
    };
    let receiving = async {
        let mut received = Vec::new();
        let mut buffer = vec![0; read_len];
        while let len @ 1.. = reader.read(&mut buffer).await.unwrap() {
            received.extend_from_slice(&buffer[..len]);
        }
        received
    };
    tokio::join!(sending, receiving).1
}

#[tokio::test]
async fn bytes_arrive_in_order_in_both_directions_across_key_updates() {
    let data: Vec<u8> = (0..750_000_u32).flat_map(u32::to_le_bytes).collect();
    for pipe_len in [1_000, 20_000, 1 << 20] {
        for lens in [(777, 1 << 20), (16_385, 100), (1 << 20, 20_000)] {
            let (stream, peer) = connect(pipe_len).await;
            let (near, far) =
                tokio::join!(exchange(stream, &data, lens), exchange(peer, &data, lens));
            assert!(near == data && far == data, "{pipe_len} {lens:?}");
        }
    }
}

#[tokio::test]
async fn forged_record_fails_after_the_good_ones_and_is_reported_to_the_peer() {
    let (mut stream, mut peer) = connect(1 << 16).await;
    peer.write_all(b"good").await.unwrap();
    let forged = [&[23, 3, 3, 0, 32][..], &[0; 32]].concat();
    peer.get_mut().0.write_all(&forged).await.unwrap();
    peer.write_all(b"late").await.unwrap();

    let mut buffer = [0; 100];
    let len = stream.read(&mut buffer).await.unwrap();
    assert_eq!(&buffer[..len], b"good");
    for _ in 0..2 {
        let error = stream.read(&mut buffer).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
    assert!(stream.write(b"reply").await.is_err());
    let alert = peer.read(&mut buffer).await.unwrap_err();
    assert!(alert.to_string().contains("BadRecordMac"), "{alert}");
}

#[tokio::test]
async fn short_writes_are_sent_together_by_the_flush() {
    let (mut stream, mut peer) = connect(1 << 16).await;
    stream.write_all(b"one").await.unwrap();
    stream.write_all(b"two").await.unwrap();
    let mut buffer = [0; 6];
    assert!(peer.read_exact(&mut buffer).now_or_never().is_none());
    stream.flush().await.unwrap();
    peer.read_exact(&mut buffer).await.unwrap();
    assert_eq!(&buffer, b"onetwo");
}

#[tokio::test]
async fn idle_connection_has_no_buffers() {
    let (mut stream, mut peer) = connect(1 << 20).await;
    let mut data = vec![7; 300_000];
    stream.write_all(&data).await.unwrap();
    stream.flush().await.unwrap();
    peer.write_all(&data).await.unwrap();
    peer.flush().await.unwrap();
    stream.read_exact(&mut data).await.unwrap();
    assert!(stream.records.buffers_len() > 0);
    assert!(stream.read(&mut data).now_or_never().is_none());
    assert_eq!(stream.records.buffers_len(), 0);
}

#[tokio::test]
async fn truncation_is_an_error() {
    let (mut stream, peer) = connect(1 << 16).await;
    drop(peer);
    let error = stream.read(&mut [0; 10]).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
}

#[tokio::test(start_paused = true)]
async fn writer_waits_for_a_peer_that_does_not_read() {
    let (mut stream, _peer) = connect(1 << 16).await;
    let data = vec![0; 2 * WRITE_LEN_MAX];
    let writing = tokio::time::timeout(std::time::Duration::from_secs(1), stream.write_all(&data));
    assert!(writing.await.is_err());
}
