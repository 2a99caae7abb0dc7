//! HTTP/1.1 over one blocking TCP connection. Tests use it for requests that no library would send, and to
//! read responses piece by piece.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use crate::request::Request;
use crate::xml;

const TIMEOUT: Duration = Duration::from_secs(30);
const HEAD_LIMIT_BYTES: usize = 256 * 1024;

/// HTTP/1.1 connection. A read or write that exceeds its timeout (30 seconds by default) fails with
/// `WouldBlock` or `TimedOut`.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    // Bytes received but not consumed yet.
    received: Vec<u8>,
}

/// HTTP response.
#[derive(Clone, Debug, Default)]
pub struct Response {
    /// HTTP status code.
    pub status: u16,
    /// Headers in the order received, names in lower case.
    pub headers: Vec<(String, String)>,
    /// Body without transfer encoding.
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the value of a header; `name` is in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the `Code` of an error document; `None` if the body has none.
    pub fn code(&self) -> Option<String> {
        xml::text(&self.body, "Code")
    }

    /// Returns status and error code for comparisons, such as `(404, "NoSuchKey")`. The code is empty if the
    /// response has none.
    pub fn status_and_code(&self) -> (u16, String) {
        (self.status, self.code().unwrap_or_default())
    }

    /// Returns the response if it reports success.
    ///
    /// # Panics
    /// If the status is not 2xx.
    #[track_caller]
    pub fn ok(&self) -> &Self {
        assert_eq!(self.status / 100, 2, "{} {}", self.status, self.text());
        self
    }

    /// Returns the text of the first XML element with this name.
    ///
    /// # Panics
    /// If there is no such element.
    #[track_caller]
    pub fn field(&self, element: &str) -> String {
        let Some(text) = xml::text(&self.body, element) else {
            panic!("no {element} in: {} {}", self.status, self.text());
        };
        text
    }

    /// Checks that the response is an error with this status and code.
    ///
    /// # Panics
    /// If it is not.
    #[track_caller]
    pub fn assert_error(&self, status: u16, code: &str) {
        let expected = (status, code.to_owned());
        assert_eq!(self.status_and_code(), expected, "{}", self.text());
    }

    /// Returns the body as text, for messages.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

impl Connection {
    /// Connects to a server.
    ///
    /// # Panics
    /// If the connection fails.
    pub fn connect(address: SocketAddr) -> Self {
        Self::try_connect(address, TIMEOUT).expect("connect to the server")
    }

    /// Connects to a server with a timeout for the connection and for every read and write.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn try_connect(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self {
            stream,
            received: Vec::new(),
        })
    }

    /// Sends raw bytes.
    ///
    /// # Panics
    /// If the server has closed the connection. Use [`Connection::try_send`] where the server may do so.
    pub fn send(&mut self, bytes: &[u8]) {
        self.try_send(bytes).expect("send to the server");
    }

    /// Sends raw bytes.
    ///
    /// # Errors
    /// If the server has closed the connection, or accepts no data within the timeout.
    pub fn try_send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Shuts down the sending direction.
    ///
    /// # Errors
    /// If the connection is closed already.
    pub fn finish_sending(&mut self) -> io::Result<()> {
        self.stream.shutdown(Shutdown::Write)
    }

    /// Sets the timeout of further reads.
    ///
    /// # Panics
    /// If `timeout` is zero.
    pub fn set_read_timeout(&mut self, timeout: Duration) {
        let set = self.stream.set_read_timeout(Some(timeout));
        set.expect("a timeout above zero");
    }

    /// Sends a request with its body and reads the response.
    ///
    /// # Panics
    /// If the connection breaks before the response is complete.
    pub fn exchange(&mut self, request: &Request) -> Response {
        self.send(&request.head());
        // Send errors are ignored, because a server may respond and close the connection before it has read
        // the body.
        let _ = self.try_send(&request.body);
        let response = self.read_response(request.method);
        response.unwrap_or_else(|error| panic!("{} {}: {error}", request.method, request.path))
    }

    /// Reads one complete response, and skips interim responses such as `100 Continue`.
    ///
    /// # Errors
    /// If the connection closes or times out before the response is complete, or if the response is not HTTP.
    pub fn read_response(&mut self, method: &str) -> io::Result<Response> {
        loop {
            let head = self.read_head()?;
            if head.status >= 200 {
                return self.read_rest(method, head);
            }
        }
    }

    /// Reads the body that follows `head`.
    ///
    /// # Errors
    /// See [`Connection::read_response`].
    pub fn read_rest(&mut self, method: &str, mut head: Response) -> io::Result<Response> {
        head.body = self.read_body(method, &head)?;
        Ok(head)
    }

    /// Reads one status line with its headers. Does not skip interim responses.
    ///
    /// # Errors
    /// See [`Connection::read_response`].
    pub fn read_head(&mut self) -> io::Result<Response> {
        let end = loop {
            if let Some(at) = find(&self.received, b"\r\n\r\n") {
                break at;
            }
            if self.received.len() > HEAD_LIMIT_BYTES {
                return Err(malformed("headers: no end within the limit"));
            }
            if self.receive()? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        };
        let head = self.take(end + 4);
        parse_head(&String::from_utf8_lossy(&head))
    }

    /// Whether the server closes the connection within the read timeout without sending more data.
    pub fn is_closed(&mut self) -> bool {
        match self.receive() {
            Ok(0) => true,
            Ok(_) => false,
            Err(error) => !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
        }
    }

    fn read_body(&mut self, method: &str, head: &Response) -> io::Result<Vec<u8>> {
        if method == "HEAD" || matches!(head.status, 204 | 304) {
            return Ok(Vec::new());
        }
        let chunked = head
            .header("transfer-encoding")
            .is_some_and(|value| value.eq_ignore_ascii_case("chunked"));
        if chunked {
            return self.read_chunks();
        }
        match head.header("content-length") {
            Some(len) => {
                let len = len.parse().map_err(|_| malformed("content-length"))?;
                self.read_exactly(len)
            }
            None => self.read_to_end(),
        }
    }

    fn read_chunks(&mut self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        loop {
            let line = self.read_line()?;
            let digits = line.split(';').next().unwrap_or_default().trim();
            let len = usize::from_str_radix(digits, 16).map_err(|_| malformed("chunk size"))?;
            if len == 0 {
                while !self.read_line()?.is_empty() {}
                return Ok(body);
            }
            body.extend(self.read_exactly(len)?);
            if !self.read_line()?.is_empty() {
                return Err(malformed("chunk end"));
            }
        }
    }

    fn read_line(&mut self) -> io::Result<String> {
        let end = loop {
            if let Some(at) = find(&self.received, b"\r\n") {
                break at;
            }
            if self.receive()? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        };
        let mut line = self.take(end + 2);
        line.truncate(end);
        String::from_utf8(line).map_err(|_| malformed("line"))
    }

    fn read_exactly(&mut self, len: usize) -> io::Result<Vec<u8>> {
        while self.received.len() < len {
            if self.receive()? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(self.take(len))
    }

    fn read_to_end(&mut self) -> io::Result<Vec<u8>> {
        while self.receive()? > 0 {}
        Ok(std::mem::take(&mut self.received))
    }

    fn receive(&mut self) -> io::Result<usize> {
        let mut piece = [0; 16 * 1024];
        let len = self.stream.read(&mut piece)?;
        self.received.extend(piece.iter().take(len));
        Ok(len)
    }

    fn take(&mut self, len: usize) -> Vec<u8> {
        let rest = self.received.split_off(len);
        std::mem::replace(&mut self.received, rest)
    }
}

/// Fetches a path without a signature over a new connection.
///
/// # Errors
/// If the connection, a read or a write fails or exceeds `timeout`.
pub fn fetch(address: SocketAddr, path: &str, timeout: Duration) -> io::Result<Response> {
    let mut connection = Connection::try_connect(address, timeout)?;
    let request = Request::new("GET", path)
        .host(&address.to_string())
        .header("connection", "close");
    connection.try_send(&request.head())?;
    connection.read_response("GET")
}

fn parse_head(text: &str) -> io::Result<Response> {
    let mut lines = text.split("\r\n");
    let mut status = lines.next().unwrap_or_default().split(' ');
    if !status
        .next()
        .is_some_and(|version| version.starts_with("HTTP/1."))
    {
        return Err(malformed("status line"));
    }
    let status = status.next().and_then(|code| code.parse().ok());
    let headers = lines
        .filter(|line| !line.is_empty())
        .map(|line| {
            let (name, value) = line.split_once(':').ok_or_else(|| malformed("header"))?;
            Ok((name.to_ascii_lowercase(), value.trim().to_owned()))
        })
        .collect::<io::Result<_>>()?;
    Ok(Response {
        status: status.ok_or_else(|| malformed("status code"))?,
        headers,
        body: Vec::new(),
    })
}

fn find(text: &[u8], needle: &[u8]) -> Option<usize> {
    text.windows(needle.len())
        .position(|window| window == needle)
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("malformed {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use std::thread;

    fn server_that_sends(text: &'static [u8]) -> Connection {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.write_all(text).unwrap();
        });
        Connection::connect(address)
    }

    #[test]
    fn chunked_response_is_read_after_interim_response() {
        let mut connection = server_that_sends(
            b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 Not Found\r\nTransfer-Encoding: chunked\r\nA:  b \r\n\r\n\
              14\r\n<Error><Code>NoSuch\n\r\n14;x=y\r\nKey</Code> </Error>\n\r\n0\r\n\r\n",
        );
        let response = connection.read_response("GET").unwrap();
        assert_eq!(response.status_and_code(), (404, "NoSuch\nKey".to_owned()));
        assert_eq!(response.header("a"), Some("b"));
        assert!(connection.is_closed());
    }

    #[test]
    fn truncated_body_is_an_error() {
        let mut connection = server_that_sends(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nabc");
        let error = connection.read_response("GET").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::UnexpectedEof);
    }
}
