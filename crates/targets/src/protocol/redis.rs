//! Entries of a Redis stream with the fields `key` and `event`. A batch is one transaction.

use futures::FutureExt;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, RedisConnectionInfo};

use super::transport::Driver;
use super::{Connection, Failure, Sending, Server};
use crate::Message;

struct Redis {
    client: MultiplexedConnection,
    driver: Driver,
    stream: String,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let database = server.address.resource.parse().unwrap_or(0);
    let mut login = RedisConnectionInfo::default().set_db(database);
    if let Some(user) = server.username() {
        login = login.set_username(user);
    }
    if let Some(password) = server.secret() {
        login = login.set_password(password);
    }
    // The pool has the timeout; the library's default is too short for a server that syncs its log.
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let socket = server.socket().await?;
    let (client, driver) = MultiplexedConnection::new_with_config(&login, socket, config).await?;
    Ok(Box::new(Redis {
        client,
        driver: Driver::new(driver.map(Ok)),
        stream: server.setting("stream").to_owned(),
    }))
}

impl Connection for Redis {
    fn send<'a>(&'a mut self, batch: &'a [&'a Message], _: &'a mut usize) -> Sending<'a> {
        Box::pin(async move {
            let mut transaction = redis::pipe();
            transaction.atomic();
            for message in batch {
                let entry = transaction.cmd("XADD").arg(&self.stream).arg("*");
                entry.arg(("key", &message.key, "event", &*message.body));
            }
            let ids: Vec<String> = self
                .driver
                .run(transaction.query_async(&mut self.client))
                .await?;
            if ids.len() != batch.len() {
                return Err("the server aborted the transaction".into());
            }
            Ok(())
        })
    }
}
