//! Finds the end of a chunked body.
//!
//! Source:     RFC 9112 7.1; `hyper::proto::h1::decode`, which validates the contents of the lines.

/// Parses one chunked body that arrives in parts.
///
/// Every body that hyper accepts is parsed as hyper parses it. This parser may also accept bodies
/// that hyper refuses. This does no harm, because hyper ends the connection when it refuses a body.
#[derive(Debug, Default)]
pub(crate) struct Chunks {
    state: State,
    /// While the size line of a chunk is parsed, the size read so far; after that, the number of
    /// data bytes of the chunk that are still to come.
    size: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Size,
    /// In the size line of a chunk, after the digits of the size.
    Extension,
    /// Before the LF of the size line.
    SizeEnd,
    Data,
    /// Before the CR that follows the data.
    DataReturn,
    /// Before the LF that follows the data.
    DataEnd,
    /// At the start of a trailer line. Trailer lines may follow the last chunk.
    TrailerLine,
    Trailer,
    /// Before the LF of a trailer line.
    TrailerEnd,
    /// Before the LF of the empty line that ends the body.
    LastEnd,
    Over,
}

/// The bytes are not a valid chunked body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

impl Chunks {
    /// Parses the next bytes of the connection, and returns how many of them belong to the body.
    pub(crate) fn follow(&mut self, bytes: &[u8]) -> Result<usize, Malformed> {
        let mut at = 0;
        while at < bytes.len() && self.state != State::Over {
            if self.state == State::Data {
                // The data may contain any bytes, so skip it by its size.
                let step = usize::try_from(self.size).unwrap_or(usize::MAX).min(bytes.len() - at);
                self.size -= step as u64;
                at += step;
                if self.size == 0 {
                    self.state = State::DataReturn;
                }
            } else {
                self.state = self.state_after(bytes[at])?;
                at += 1;
            }
        }
        Ok(at)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.state == State::Over
    }

    /// Parses one byte outside the data of a chunk.
    fn state_after(&mut self, byte: u8) -> Result<State, Malformed> {
        let expect = |expected: u8, next| if byte == expected { Ok(next) } else { Err(Malformed) };
        match self.state {
            State::Size => match (char::from(byte).to_digit(16), byte) {
                (Some(digit), _) => {
                    let size = self.size.checked_mul(16).ok_or(Malformed)?;
                    self.size = size + u64::from(digit);
                    Ok(State::Size)
                }
                (None, b'\r') => Ok(State::SizeEnd),
                (None, b';' | b' ' | b'\t') => Ok(State::Extension),
                (None, _) => Err(Malformed),
            },
            State::Extension => match byte {
                b'\r' => Ok(State::SizeEnd),
                b'\n' => Err(Malformed),
                _ => Ok(State::Extension),
            },
            // A size of 0 marks the last chunk.
            State::SizeEnd if self.size == 0 => expect(b'\n', State::TrailerLine),
            State::SizeEnd => expect(b'\n', State::Data),
            State::DataReturn => expect(b'\r', State::DataEnd),
            State::DataEnd => expect(b'\n', State::Size),
            State::TrailerLine if byte == b'\r' => Ok(State::LastEnd),
            State::TrailerLine | State::Trailer => {
                Ok(if byte == b'\r' { State::TrailerEnd } else { State::Trailer })
            }
            State::TrailerEnd => expect(b'\n', State::TrailerLine),
            State::LastEnd => expect(b'\n', State::Over),
            // `follow` handles the states `Data` and `Over` without calling this function.
            State::Data | State::Over => Err(Malformed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODIES: [&str; 5] = [
        "0\r\n\r\n",
        "3\r\nabc\r\n0\r\n\r\n",
        "9;x=\"1\"\r\n0\r\n\r\n0\r\n\r\r\n00 \r\n\r\n",
        "1 ; a\r\nx\r\n0\r\nA: b\r\nC: d\r\n\r\n",
        "0000000000000002\r\n\r\n\r\n0\r\n\r\n",
    ];

    fn follow(bytes: &[u8], chunk: usize) -> Result<(usize, bool), Malformed> {
        let mut chunks = Chunks::default();
        let mut taken = 0;
        for chunk in bytes.chunks(chunk) {
            taken += chunks.follow(chunk)?;
        }
        Ok((taken, chunks.is_over()))
    }

    #[test]
    fn the_end_of_a_chunked_body_is_found_at_any_read_size() {
        for body in BODIES {
            let with_next = format!("{body}GET / HTTP/1.1\r\n");
            for chunk in [1, 2, 3, 7, 1000] {
                assert_eq!(follow(with_next.as_bytes(), chunk), Ok((body.len(), true)), "{body:?}");
            }
            assert!(!follow(&body.as_bytes()[..body.len() - 1], 1).unwrap().1);
        }
    }

    #[test]
    fn malformed_bodies_are_refused() {
        for body in [
            "x\r\n",
            "1\n",
            "1;a\n",
            "1\rx",
            "1\r\nabc",
            "1\r\na\rb",
            "0\r\n\rx",
            "0\r\na\rb",
            "fffffffffffffffff\r\n",
        ] {
            assert_eq!(follow(body.as_bytes(), 1), Err(Malformed), "{body:?}");
        }
    }
}
