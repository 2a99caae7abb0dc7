//! Tests of object series and credentials against a server in memory.

mod client;
mod server;

use std::io;
use std::time::Duration;

use cairn_runtime::ManualClock;
use cairn_types::time::Timestamp;

use crate::{Credentials, ObjectSeries, WebIdentity};
use server::Server;

/// Returns a stream with parts of 4 bytes and objects of 12.
fn series(server: &Server) -> ObjectSeries<'_> {
    let mut series = ObjectSeries::new(&server.bucket, "copy".to_owned());
    series.part_len = 4;
    series.object_len = 12;
    series
}

async fn write(server: &Server, bytes: &[u8]) -> io::Result<u64> {
    let mut writer = series(server).writer();
    for piece in bytes.chunks(7) {
        writer.write(piece).await?;
    }
    writer.finish().await
}

async fn read(server: &Server, len: u64) -> io::Result<Vec<u8>> {
    let mut reader = series(server).reader(len);
    let mut all = Vec::new();
    while let Some(bytes) = reader.next().await? {
        all.extend(bytes);
    }
    Ok(all)
}

#[tokio::test]
async fn streams_of_all_lengths_are_stored_read_and_deleted_on_one_connection() {
    let server = Server::start().await;
    for len in 0..=36 {
        let bytes: Vec<u8> = (0..len).collect();
        assert_eq!(write(&server, &bytes).await.unwrap(), u64::from(len));
        let names = &["copy", "copy.1", "copy.2"][..bytes.len().div_ceil(12).max(1)];
        assert!(server.contents().objects.keys().eq(names), "{len}");
        assert_eq!(read(&server, len.into()).await.unwrap(), bytes);
        assert!(read(&server, u64::from(len) + 1).await.is_err());
        series(&server).delete().await.unwrap();
        assert!(server.contents().objects.is_empty());
    }
    assert_eq!(server.contents().connections, 1);
}

#[tokio::test]
async fn range_is_read_across_objects_and_only_the_true_length_is_confirmed() {
    let server = Server::start().await;
    let bytes: Vec<u8> = (0..30).collect();
    write(&server, &bytes).await.unwrap();
    let mut reader = series(&server).range_reader(10..27);
    let mut range = Vec::new();
    while let Some(piece) = reader.next().await.unwrap() {
        range.extend(piece);
    }
    assert_eq!(range, bytes[10..27]);

    for (len, is_right) in [(30, true), (29, false), (31, false), (0, false)] {
        assert_eq!(series(&server).has_len(len).await.unwrap(), is_right);
    }
    server.contents().objects.remove("copy.1");
    assert!(!series(&server).has_len(30).await.unwrap());
}

#[tokio::test]
async fn deletion_of_an_unfinished_stream_aborts_only_its_own_upload() {
    let server = Server::start().await;
    server.bucket.create_upload("copy2").await.unwrap();
    series(&server).writer().write(&[1; 30]).await.unwrap();
    assert!(server.contents().uploads.contains_key("copy.2"));
    series(&server).delete().await.unwrap();
    assert!(server.contents().objects.is_empty());
    assert!(server.contents().uploads.keys().eq(["copy2"]));
}

#[tokio::test]
async fn status_200_alone_does_not_complete_a_stream() {
    let server = Server::start().await;
    for (body, reason) in [
        ("<Error><Code>InternalError</Code></Error>", "InternalError"),
        ("<Code>A</Code><Message>b\nc</Message>", "200 OK A: b c"),
        ("", "does not have the 9 bytes"),
    ] {
        server.contents().false_completion = Some(body);
        let error = write(&server, &[1; 9]).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[tokio::test]
async fn session_is_renewed_halfway_or_after_a_rejection_and_outlasts_an_outage() {
    let server = Server::start().await;
    let token = tempfile::NamedTempFile::new().unwrap();
    let identity = WebIdentity {
        sts: server.http.clone(),
        role_arn: String::new(),
        token_file: token.path().to_owned(),
    };
    let clock = ManualClock::new(Timestamp::from_millis(0));
    let credentials = Credentials::web_identity(identity, clock.clone());
    // All sessions end after 60 minutes. An empty id stands for a failure.
    for (minutes, is_rejected, offered, expected) in [
        (0, false, "a", Some("a")),
        (29, false, "b", Some("a")),
        (1, false, "b", Some("b")),
        (1, true, "c", Some("c")),
        (0, true, "d", Some("c")),
        (28, false, "", Some("c")),
        (1, false, "", None),
    ] {
        let reply = format!(
            "<AccessKeyId>{offered}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
             <Expiration>1970-01-01T01:00:00Z</Expiration>"
        );
        server.contents().false_completion = Some(reply.leak());
        clock.advance(Duration::from_mins(minutes));
        if is_rejected {
            credentials.note_rejection();
        }
        let keys = credentials.keys().await.ok();
        assert_eq!(keys.as_ref().map(|keys| &*keys.access_key), expected);
    }
}

#[tokio::test]
async fn credentials_follow_the_default_profile_of_their_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let clock = ManualClock::new(Timestamp::from_millis(0));
    let credentials = Credentials::file(file.path().to_owned(), clock.clone());
    for (profile, rest, expected) in [
        (
            "default",
            "a\r\naws_session_token = hush==",
            Some(("a", true)),
        ),
        (
            "default",
            "b\n[other]\naws_session_token=hush",
            Some(("b", false)),
        ),
        ("other", "c", None),
        ("default", "é", None),
    ] {
        let content =
            format!("[{profile}]\naws_secret_access_key=hush\naws_access_key_id = {rest}");
        std::fs::write(&file, content).unwrap();
        clock.advance(Duration::from_secs(10));
        let keys = credentials.keys().await.ok();
        let found = keys
            .as_ref()
            .map(|keys| (&*keys.access_key, keys.session_token.is_some()));
        assert_eq!(found, expected);
        assert!(!format!("{keys:?}").contains("hush"));
    }
}
