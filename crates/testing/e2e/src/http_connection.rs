//! An HTTP/1.1 connection for several requests in a row, which a test may write byte by byte.

#![expect(clippy::missing_errors_doc, reason = "the connection fails, or a response is malformed")]

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};

use crate::http::{self, Response};

/// An open connection, with the timeouts of [`http::connect`].
pub struct HttpConnection(BufReader<TcpStream>);

impl HttpConnection {
    /// Connects to a server.
    pub fn open(server: SocketAddr) -> io::Result<Self> {
        let stream = http::connect(server)?;
        stream.set_nodelay(true)?;
        // The buffer is small, because a test may hold ten thousand connections.
        Ok(Self(BufReader::with_capacity(1024, stream)))
    }

    /// Sends a request without a body, and reads its response. `line` is the method and the target.
    pub fn request(&mut self, line: impl AsRef<[u8]>) -> io::Result<Response> {
        self.send_request(line)?;
        self.response()
    }

    /// Like [`HttpConnection::request`], without waiting for the response.
    pub fn send_request(&mut self, line: impl AsRef<[u8]>) -> io::Result<()> {
        self.send(&[line.as_ref(), b" HTTP/1.1\r\nHost: m\r\n\r\n"].concat())
    }

    /// Sends any bytes.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes)
    }

    /// Reads one complete response.
    pub fn response(&mut self) -> io::Result<Response> {
        let mut response = self.head()?;
        if let Some(size) = response.header("Content-Length") {
            response.body = self.read(size.parse().map_err(io::Error::other)?)?;
        } else if response.header("Transfer-Encoding") == Some("chunked") {
            while let Some(chunk) = self.chunk()? {
                response.body.push_str(&chunk);
            }
        }
        Ok(response)
    }

    /// Reads the status and the headers of a response.
    pub fn head(&mut self) -> io::Result<Response> {
        http::read_head(&mut self.0)
    }

    /// Reads one chunk of a body. Returns `None` at its end, and `UnexpectedEof` if it is cut off.
    pub fn chunk(&mut self) -> io::Result<Option<String>> {
        let mut size = String::new();
        if self.0.read_line(&mut size)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let size = usize::from_str_radix(size.trim_end(), 16).map_err(io::Error::other)?;
        let chunk = self.read(size)?;
        self.read("\r\n".len())?;
        Ok((size > 0).then_some(chunk))
    }

    /// Closes the sending side, and reads until the server closes the connection.
    pub fn half_close(mut self) -> io::Result<String> {
        self.0.get_ref().shutdown(Shutdown::Write)?;
        io::read_to_string(&mut self.0)
    }

    fn read(&mut self, size: usize) -> io::Result<String> {
        let mut bytes = vec![0; size];
        self.0.read_exact(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}
