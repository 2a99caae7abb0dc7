//! TLS connection without I/O: rustls's unbuffered API, and the buffers that it works on.
//!
//! The ordinary API of rustls takes in 4 KiB at a time, and allocates each outgoing record until it is sent.
//! Here, records are decrypted where the socket put them, and encrypted into one buffer that is reused.
//!
//! A connection has buffers only while they hold bytes, because a gateway has connections to thousands of disks.

use std::cell::RefCell;
use std::ops::Range;

use bytes::{Buf, BytesMut};
use tokio::io::ReadBuf;
use tokio_rustls::rustls::client::UnbufferedClientConnection;
use tokio_rustls::rustls::server::UnbufferedServerConnection;
use tokio_rustls::rustls::unbuffered::{
    ConnectionState, EncodeError, EncryptError, InsufficientSizeError, UnbufferedStatus,
};
use tokio_rustls::rustls::{CommonState, Error};

/// Size in bytes of the buffer for received records. It exceeds the longest handshake message (64 KiB).
const INCOMING_LEN: usize = 144 * 1024;

/// Maximum number of unused buffers that a thread keeps.
const SPARE_BUFFERS_MAX: usize = 4;

thread_local! {
    /// Unused buffers, with arbitrary content. Reusing them saves clearing new ones.
    static SPARE_BUFFERS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Client or server side of a connection.
pub(super) enum Side {
    Client(UnbufferedClientConnection),
    Server(UnbufferedServerConnection),
}

/// Message that the application sends.
#[derive(Debug, Clone, Copy)]
pub(super) enum Outbound<'a> {
    Nothing,
    Data(&'a [u8]),
    CloseNotify,
}

/// Result of [`Records::advance`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// More can be done without the socket.
    Continue,
    /// All complete records are processed, and the outbound message is encrypted.
    Idle,
    /// All complete records are processed, but no message can be sent: the handshake is incomplete, or both
    /// sides have closed the connection.
    Blocked,
}

/// State and buffers of a connection.
pub(super) struct Records {
    side: Side,
    buffers: Buffers,
    /// First failure. rustls must not be called after it.
    failure: Option<Error>,
}

struct Buffers {
    incoming: Vec<u8>,
    /// Bytes of `incoming` that rustls has not consumed.
    unprocessed: Range<usize>,
    /// Decrypted bytes for which the reader had no room.
    plaintext: BytesMut,
    /// Whether the peer has sent `close_notify`.
    is_peer_closed: bool,
    outgoing: Outgoing,
}

#[derive(Default)]
struct Outgoing {
    bytes: Vec<u8>,
    unsent: Range<usize>,
}

impl Records {
    pub(super) fn new(side: Side) -> Self {
        let buffers = Buffers {
            incoming: Vec::new(),
            unprocessed: 0..0,
            plaintext: BytesMut::new(),
            is_peer_closed: false,
            outgoing: Outgoing::default(),
        };
        Self {
            side,
            buffers,
            failure: None,
        }
    }

    /// Returns the state of the handshake and its results.
    pub(super) fn session(&self) -> &CommonState {
        match &self.side {
            Side::Client(connection) => connection,
            Side::Server(connection) => connection,
        }
    }

    /// Takes one step: decrypts a record into `reader`, queues a handshake message, or, if neither is left to
    /// do, encrypts `outbound`. Bytes that do not fit into `reader` are kept for `take_plaintext`.
    ///
    /// # Errors
    /// The peer violates the protocol or is not accepted. The alert for the peer is then in `unsent`, and all
    /// later calls return the same error.
    pub(super) fn advance(
        &mut self,
        reader: &mut ReadBuf<'_>,
        outbound: Outbound<'_>,
    ) -> Result<Progress, Error> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        self.process(reader, outbound).inspect_err(|error| {
            self.failure = Some(error.clone());
            // rustls returns queued messages before it looks at further input.
            while self.session().wants_write()
                && self.process(reader, Outbound::Nothing) == Ok(Progress::Continue)
            {}
        })
    }

    /// Moves bytes that were decrypted earlier to `reader`.
    pub(super) fn take_plaintext(&mut self, reader: &mut ReadBuf<'_>) {
        let plaintext = &mut self.buffers.plaintext;
        let rest = put_prefix(reader, plaintext).len();
        plaintext.advance(plaintext.len() - rest);
    }

    pub(super) fn has_plaintext(&self) -> bool {
        !self.buffers.plaintext.is_empty()
    }

    pub(super) const fn is_peer_closed(&self) -> bool {
        self.buffers.is_peer_closed
    }

    /// Returns the room for bytes from the socket. Call `record_received` afterwards.
    pub(super) fn room(&mut self) -> &mut [u8] {
        let Buffers {
            incoming,
            unprocessed,
            ..
        } = &mut self.buffers;
        if unprocessed.start > 0 {
            incoming.copy_within(unprocessed.clone(), 0);
            *unprocessed = 0..unprocessed.len();
        }
        provide(incoming, INCOMING_LEN);
        let room = incoming.get_mut(unprocessed.end..INCOMING_LEN);
        room.expect("within the buffer")
    }

    /// Gives up the buffers for received bytes, unless they hold any.
    pub(super) fn release_room(&mut self) {
        let buffers = &mut self.buffers;
        if buffers.unprocessed.is_empty() {
            buffers.unprocessed = 0..0;
            release(&mut buffers.incoming);
        }
        if buffers.plaintext.is_empty() {
            buffers.plaintext = BytesMut::new();
        }
    }

    /// Returns the size of all buffers in bytes.
    #[cfg(test)]
    pub(super) fn buffers_len(&self) -> usize {
        let buffers = &self.buffers;
        buffers.incoming.capacity()
            + buffers.plaintext.capacity()
            + buffers.outgoing.bytes.capacity()
    }

    pub(super) const fn record_received(&mut self, len: usize) {
        self.buffers.unprocessed.end += len;
    }

    /// Returns the bytes that wait for the socket. Call `record_sent` afterwards.
    pub(super) fn unsent(&self) -> &[u8] {
        let Outgoing { bytes, unsent } = &self.buffers.outgoing;
        bytes.get(unsent.clone()).expect("within the buffer")
    }

    /// Returns the number of bytes that were queued since the queue was last empty.
    pub(super) const fn queued_len(&self) -> usize {
        self.buffers.outgoing.unsent.end
    }

    pub(super) fn record_sent(&mut self, len: usize) {
        let Outgoing { bytes, unsent } = &mut self.buffers.outgoing;
        unsent.start += len;
        if unsent.start == unsent.end {
            *unsent = 0..0;
            release(bytes);
        }
    }

    fn process(
        &mut self,
        reader: &mut ReadBuf<'_>,
        outbound: Outbound<'_>,
    ) -> Result<Progress, Error> {
        let buffers = &mut self.buffers;
        let input = buffers.incoming.get_mut(buffers.unprocessed.clone());
        let input = input.expect("within the buffer");
        let mut step = Step {
            reader,
            outbound,
            plaintext: &mut buffers.plaintext,
            outgoing: &mut buffers.outgoing,
            is_peer_closed: &mut buffers.is_peer_closed,
            consumed: &mut buffers.unprocessed.start,
        };
        match &mut self.side {
            Side::Client(connection) => step.handle(connection.process_tls_records(input)),
            Side::Server(connection) => step.handle(connection.process_tls_records(input)),
        }
    }
}

impl std::fmt::Debug for Records {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Records")
            .field("failure", &self.failure)
            .finish_non_exhaustive()
    }
}

/// Everything that a step may change while rustls borrows the connection and the input.
struct Step<'a, 'r> {
    reader: &'a mut ReadBuf<'r>,
    outbound: Outbound<'a>,
    plaintext: &'a mut BytesMut,
    outgoing: &'a mut Outgoing,
    is_peer_closed: &'a mut bool,
    /// Offset of the first input byte that rustls still needs.
    consumed: &'a mut usize,
}

impl Step<'_, '_> {
    fn handle<Data>(&mut self, status: UnbufferedStatus<'_, '_, Data>) -> Result<Progress, Error> {
        *self.consumed += status.discard;
        match status.state? {
            ConnectionState::ReadTraffic(mut traffic) => {
                while let Some(record) = traffic.next_record().transpose()? {
                    *self.consumed += record.discard;
                    // Bytes that were kept earlier come first.
                    let rest = if self.plaintext.is_empty() {
                        put_prefix(self.reader, record.payload)
                    } else {
                        record.payload
                    };
                    self.plaintext.extend_from_slice(rest);
                }
            }
            ConnectionState::EncodeTlsData(mut message) => self.outgoing.append(|room| {
                message.encode(room).map_err(|error| match error {
                    EncodeError::InsufficientSize(needed) => Ok(needed),
                    EncodeError::AlreadyEncoded => Err(Error::EncryptError),
                })
            })?,
            // The queue keeps the order, so rustls need not wait for the socket.
            ConnectionState::TransmitTlsData(messages) => messages.done(),
            ConnectionState::WriteTraffic(mut traffic) => {
                self.outgoing.append(|room| {
                    let written = match self.outbound {
                        Outbound::Nothing => Ok(0),
                        Outbound::Data(data) => traffic.encrypt(data, room),
                        Outbound::CloseNotify => traffic.queue_close_notify(room),
                    };
                    written.map_err(|error| match error {
                        EncryptError::InsufficientSize(needed) => Ok(needed),
                        EncryptError::EncryptExhausted => Err(Error::EncryptError),
                    })
                })?;
                return Ok(Progress::Idle);
            }
            ConnectionState::PeerClosed => *self.is_peer_closed = true,
            ConnectionState::BlockedHandshake | ConnectionState::Closed => {
                return Ok(Progress::Blocked);
            }
            // Early data is not enabled.
            _ => return Err(Error::General("unexpected state".to_owned())),
        }
        Ok(Progress::Continue)
    }
}

impl Outgoing {
    /// Queues the bytes that `write` produces. If `write` reports that it needs more room, it is called again.
    fn append(
        &mut self,
        mut write: impl FnMut(&mut [u8]) -> Result<usize, Result<InsufficientSizeError, Error>>,
    ) -> Result<(), Error> {
        loop {
            match write(self.bytes.split_at_mut(self.unsent.end).1) {
                Ok(len) => {
                    self.unsent.end += len;
                    return Ok(());
                }
                Err(refusal) => {
                    let len = self.unsent.end + refusal?.required_size;
                    provide(&mut self.bytes, len);
                }
            }
        }
    }
}

/// Makes `buffer` at least `len` bytes long. An empty one is replaced by a spare buffer first.
fn provide(buffer: &mut Vec<u8>, len: usize) {
    if buffer.is_empty() {
        *buffer = SPARE_BUFFERS.with_borrow_mut(Vec::pop).unwrap_or_default();
    }
    if buffer.len() < len {
        buffer.resize(len, 0);
    }
}

/// Empties `buffer`, and keeps its memory as a spare buffer or frees it.
fn release(buffer: &mut Vec<u8>) {
    let buffer = std::mem::take(buffer);
    SPARE_BUFFERS.with_borrow_mut(|spare| {
        if !buffer.is_empty() && spare.len() < SPARE_BUFFERS_MAX {
            spare.push(buffer);
        }
    });
}

/// Copies as much of `bytes` as fits into `reader`, and returns the rest.
fn put_prefix<'a>(reader: &mut ReadBuf<'_>, bytes: &'a [u8]) -> &'a [u8] {
    let (prefix, rest) = bytes.split_at(bytes.len().min(reader.remaining()));
    reader.put_slice(prefix);
    rest
}
