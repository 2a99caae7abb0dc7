//! Rows of a table, which is created if it is missing. A batch is one `INSERT`.

use std::sync::Arc;

use futures::TryFutureExt;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::transport::Driver;
use super::{CLIENT_NAME, Connection, Failure, STEP_TIMEOUT, Sending, Server};
use crate::Message;

struct Postgresql {
    client: Client,
    driver: Driver,
    insert: String,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let mut config = Config::new();
    config
        .host(&server.address.host)
        .port(server.address.port)
        .dbname(&server.address.resource)
        .user(server.setting("username"))
        .application_name(CLIENT_NAME)
        .connect_timeout(server.timeout_per_address().await?)
        .target_session_attrs(TargetSessionAttrs::ReadWrite);
    if let Some(password) = server.secret() {
        config.password(password);
    }
    let (client, mut driver) = if let Some(tls) = server.credentials.tls.clone() {
        let tls = MakeRustlsConnect::new(Arc::unwrap_or_clone(tls));
        let (client, driver) = config.ssl_mode(SslMode::Require).connect(tls).await?;
        (client, Driver::new(driver.err_into()))
    } else {
        let (client, driver) = config.connect(NoTls).await?;
        (client, Driver::new(driver.err_into()))
    };
    // The setting has only letters, digits, `_` and a dot.
    let table = format!("\"{}\"", server.setting("table").replace('.', "\".\""));
    driver
        .run(client.batch_execute(&preparation(&table)))
        .await?;
    let insert = format!(
        "INSERT INTO {table} (key, event_data) SELECT key, body::jsonb \
         FROM unnest($1, $2) WITH ORDINALITY AS batch (key, body, number) ORDER BY number"
    );
    Ok(Box::new(Postgresql {
        client,
        driver,
        insert,
    }))
}

/// Returns the first statements of a session.
///
/// The timeout keeps abandoned statements from piling up behind a lock. `IF NOT EXISTS` alone would need the right
/// to create tables, and can fail when two sessions run it at once.
fn preparation(table: &str) -> String {
    let timeout_ms = STEP_TIMEOUT.as_millis();
    format!(
        "SET statement_timeout = {timeout_ms};
        DO $$ BEGIN
            IF current_setting('synchronous_commit') = 'off' THEN
                SET synchronous_commit = on;
            END IF;
            IF to_regclass('{table}') IS NULL THEN
                PERFORM pg_advisory_xact_lock(hashtext('{table}'));
                CREATE TABLE IF NOT EXISTS {table} (
                    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
                    inserted_at timestamptz NOT NULL DEFAULT now(),
                    key text NOT NULL,
                    event_data jsonb NOT NULL
                );
            END IF;
        END $$"
    )
}

impl Connection for Postgresql {
    fn send<'a>(&'a mut self, batch: &'a [&'a Message], _: &'a mut usize) -> Sending<'a> {
        Box::pin(async move {
            let (keys, bodies): (Vec<_>, Vec<_>) = batch.iter().copied().map(row).unzip();
            let columns: [(&(dyn ToSql + Sync), _); 2] =
                [(&keys, Type::TEXT_ARRAY), (&bodies, Type::TEXT_ARRAY)];
            let inserting = self.client.query_typed(&self.insert, &columns);
            self.driver.run(inserting).await.map(drop)
        })
    }
}

/// Returns the key and the body with U+FFFD for each NUL, which neither `text` nor `jsonb` can store.
fn row(message: &Message) -> (String, String) {
    let body = String::from_utf8_lossy(&message.body);
    // An escaped backslash does not begin an escape sequence.
    let pieces: Vec<_> = body
        .split(r"\\")
        .map(|piece| piece.replace(r"\u0000", r"\ufffd"))
        .collect();
    (message.key.replace('\0', "\u{fffd}"), pieces.join(r"\\"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_nul_characters_are_replaced() {
        let (key, body) = row(&Message {
            key: "a\0".to_owned(),
            body: r"\u0000 \\u0000 \\\u0000".into(),
        });
        assert_eq!((&*key, &*body), ("a\u{fffd}", r"\ufffd \\u0000 \\\ufffd"));
    }
}
