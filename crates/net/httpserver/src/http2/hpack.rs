//! Finds the literal fields of an HPACK header block without the dynamic table of the connection.
//!
//! The first bits of an entry tell its kind. An integer begins in the remaining bits:
//!
//! ```text
//!   1xxxxxxx   a whole field from a table
//!   01xxxxxx   a literal that enters the dynamic table; the integer is the index of its name
//!   001xxxxx   a new size for the dynamic table
//!   000?xxxx   a literal that enters no table; the integer is the index of its name
//! ```
//!
//! Source:     RFC 7541 5 and 6, appendix B.

use std::ops::Range;

/// Index of the header name `:authority` in HPACK's static table.
pub(super) const AUTHORITY: u64 = 1;
/// Indexes of the header name `:path` in HPACK's static table.
pub(super) const PATH: Range<u64> = 4..6;

/// A header field whose value is written out in the header block instead of being taken from a
/// table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Literal {
    /// Index of the header name in HPACK's tables. `:authority` and `:path` get their index even if
    /// their name is written out; any other name that is written out gets 0.
    pub(super) name: u64,
    /// Whether the value of the header field is Huffman-coded.
    pub(super) is_coded: bool,
    /// Whether the header field enters the dynamic table.
    pub(super) is_indexed: bool,
    /// Position in the header block where the header field begins.
    pub(super) field_start: usize,
    /// Position in the header block where the encoded length of the value begins.
    pub(super) name_end: usize,
    /// Position of the value's bytes in the header block.
    pub(super) value: Range<usize>,
}

/// Returns the next literal field at or after position `at`, and moves `at` to the end of that
/// field. Returns `None` at the end of the block, and if the block is truncated or malformed.
pub(super) fn next_literal(block: &[u8], at: &mut usize) -> Option<Literal> {
    while let Some(first) = block.get(*at) {
        // Skip the entries that are not literals.
        if first & 0x80 != 0 {
            integer(block, at, 7)?;
            continue;
        }
        if is_size_update(*first) {
            integer(block, at, 5)?;
            continue;
        }

        // The index 0 means that the name is written out.
        let field_start = *at;
        let is_indexed = first & 0xc0 == 0x40;
        let mut name = integer(block, at, if is_indexed { 6 } else { 4 })?;
        if name == 0 {
            let (is_coded, bytes) = string(block, at)?;
            name = pseudo_header(is_coded, &block[bytes]);
        }

        let name_end = *at;
        let (is_coded, value) = string(block, at)?;
        return Some(Literal { name, is_coded, is_indexed, field_start, name_end, value });
    }
    None
}

/// Returns the number of header fields in a block, up to the first malformed one.
pub(super) fn count_fields(block: &[u8]) -> usize {
    let mut at = 0;
    let mut count = 0;
    while let Some(&first) = block.get(at) {
        let is_valid = match first {
            0x80.. => integer(block, &mut at, 7).is_some(),
            _ if is_size_update(first) => integer(block, &mut at, 5).is_some(),
            _ => next_literal(block, &mut at).is_some(),
        };
        if !is_valid {
            break;
        }
        if !is_size_update(first) {
            count += 1;
        }
    }
    count
}

fn is_size_update(first_byte: u8) -> bool {
    first_byte & 0xe0 == 0x20
}

/// Returns the static index of a written-out `:authority` or `:path`, or 0 for any other name.
fn pseudo_header(is_coded: bool, name: &[u8]) -> u64 {
    // With or without Huffman coding, the names `:path` and `:authority` have lengths in this
    // range. Names of other lengths need not be decoded.
    if !(4..=10).contains(&name.len()) {
        return 0;
    }

    let name = if is_coded { decode(name).unwrap_or_default() } else { name.to_vec() };
    match &name[..] {
        b":authority" => AUTHORITY,
        b":path" => PATH.start,
        _ => 0,
    }
}

/// Decodes an HPACK integer that begins in the lowest `prefix` bits of the byte at `at`.
fn integer(block: &[u8], at: &mut usize, prefix: u32) -> Option<u64> {
    let mask = (1_u64 << prefix) - 1;
    let mut value = u64::from(*block.get(*at)?) & mask;
    *at += 1;
    if value < mask {
        return Some(value);
    }

    // The prefix is full. Each further byte adds seven bits, and its top bit announces another one.
    for shift in (0..28).step_by(7) {
        let byte = u64::from(*block.get(*at)?);
        *at += 1;
        value += (byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

/// Decodes the length of an HPACK string; returns whether the string is Huffman-coded, and the
/// position of its bytes.
fn string(block: &[u8], at: &mut usize) -> Option<(bool, Range<usize>)> {
    let is_coded = block.get(*at)? & 0x80 != 0;
    let length = usize::try_from(integer(block, at, 7)?).ok()?;
    let end = at.checked_add(length).filter(|end| *end <= block.len())?;
    let range = *at..end;
    *at = end;
    Some((is_coded, range))
}

/// Encodes a string without Huffman coding, with its length.
pub(super) fn plain_string(bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes.len() + 4);
    match u8::try_from(bytes.len()) {
        Ok(length @ 0..0x7f) => out.push(length),
        _ => {
            // The length does not fit into the prefix, so encode the rest as `integer` reads it.
            out.push(0x7f);
            let mut rest = bytes.len() - 0x7f;
            while rest >= 0x80 {
                out.push(rest.to_le_bytes()[0] | 0x80);
                rest >>= 7;
            }
            out.push(rest.to_le_bytes()[0]);
        }
    }

    out.extend_from_slice(bytes);
    out
}

/// Whether a Huffman-coded string may contain a byte that a request target must not contain. The
/// codes of all those bytes have more than eleven bits and begin with eight ones, but the padding
/// at the end of a string has at most seven ones.
pub(super) fn may_need_escape(coded: &[u8]) -> bool {
    // The number of consecutive ones at the end of the bytes so far.
    let mut ones = 0;
    for byte in coded {
        if ones + byte.leading_ones() >= 8 {
            return true;
        }
        ones = byte.trailing_ones();
    }
    false
}

/// Number of bits in the Huffman code of each byte. The code is canonical: shorter codes come
/// first, and codes of equal length are sorted by byte.
#[rustfmt::skip]
const CODE_BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];

/// Decodes a Huffman-coded string, or returns `None` if it is invalid.
pub(super) fn decode(coded: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(coded.len() * 8 / 5);
    let bits = coded.iter().flat_map(|byte| (0..8).rev().map(move |bit| byte >> bit & 1));

    // Collect bits until they form a code. No code has more than 30 bits.
    let mut code = 0_u32;
    let mut length = 0_usize;
    for bit in bits {
        code = code << 1 | u32::from(bit);
        length += 1;
        if let Some(byte) = CODES.byte(code, length) {
            out.push(byte);
            code = 0;
            length = 0;
        } else if length >= 30 {
            return None;
        }
    }

    // What remains after the last code must be valid padding: fewer than eight bits, all of them
    // ones.
    (length < 8 && code + 1 == 1 << length).then_some(out)
}

/// The Huffman codes in order of their length. The arrays of 31 are indexed by that length.
struct Codes {
    /// The lowest code of each length. The other codes of that length follow without gaps.
    first: [u32; 31],
    count: [u32; 31],
    /// For each code length, the index in `bytes` of the first code.
    slot: [usize; 31],
    bytes: [u8; 256],
}

static CODES: Codes = Codes::of(&CODE_BITS);

impl Codes {
    const fn of(lengths: &[u8; 256]) -> Self {
        let mut codes = Self { first: [0; 31], count: [0; 31], slot: [0; 31], bytes: [0; 256] };
        let mut length = 1;
        let mut code = 0;
        let mut slot = 0;
        while length <= 30 {
            codes.first[length] = code;
            codes.slot[length] = slot;

            let mut byte = 0;
            while byte < 256 {
                if lengths[byte] as usize == length {
                    codes.bytes[slot] = byte.to_le_bytes()[0];
                    codes.count[length] += 1;
                    slot += 1;
                }
                byte += 1;
            }

            // The next length continues after the last code of this length, with one more bit.
            code = (code + codes.count[length]) << 1;
            length += 1;
        }
        codes
    }

    /// Returns the byte for which these `length` bits stand, if they are a complete code.
    fn byte(&self, code: u32, length: usize) -> Option<u8> {
        let offset = code.checked_sub(self.first[length])?;
        if offset >= self.count[length] {
            return None;
        }
        Some(self.bytes[self.slot[length] + offset as usize])
    }
}

/// Encodes a string of at most 126 bytes with Huffman coding, with its length.
#[cfg(test)]
pub(super) fn coded_string(bytes: &[u8]) -> Vec<u8> {
    let mut bits = String::new();
    for byte in bytes {
        let length = usize::from(CODE_BITS[usize::from(*byte)]);
        let slot = CODES.bytes.iter().position(|known| known == byte).unwrap();
        let code = CODES.first[length] as usize + slot - CODES.slot[length];
        bits.push_str(&format!("{code:0length$b}"));
    }
    while !bits.len().is_multiple_of(8) {
        bits.push('1');
    }
    let bytes = bits.as_bytes().chunks(8);
    let bytes =
        bytes.map(|bits| u8::from_str_radix(std::str::from_utf8(bits).unwrap(), 2).unwrap());
    let bytes: Vec<u8> = bytes.collect();
    let length = u8::try_from(bytes.len()).unwrap();
    assert!(length < 0x7f);
    [&[length | 0x80], &bytes[..]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_huffman_examples_from_the_rfc_are_decoded() {
        for (coded, expected) in [
            ("f1e3c2e5f23a6ba0ab90f4ff", "www.example.com"),
            ("a8eb10649cbf", "no-cache"),
            ("9d29ad171863c78f0b97c8e9ae82ae43d3", "https://www.example.com"),
            (
                "94e7821dd7f2e6c7b335dfdfcd5b3960d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007",
                { "foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1" },
            ),
        ] {
            let digits: Vec<char> = coded.chars().collect();
            let bytes: Vec<u8> = digits
                .chunks(2)
                .map(|two| u8::from_str_radix(&two.iter().collect::<String>(), 16).unwrap())
                .collect();
            assert_eq!(decode(&bytes).as_deref(), Some(expected.as_bytes()), "{expected}");
        }
        assert_eq!(decode(&[0xff, 0xff]), None);
        assert_eq!(decode(&[0x00, 0x00]), None, "padded with zeros");
    }

    #[test]
    fn single_and_multi_byte_string_lengths_are_decoded() {
        for length in [0, 1, 0x7e, 0x7f, 0x80, 0xfe, 0xff, 0x100, 5000, 16_000] {
            let bytes = vec![b'a'; length];
            let coded = plain_string(&bytes);
            let mut at = 0;
            assert_eq!(string(&coded, &mut at), Some((false, coded.len() - length..coded.len())));
        }
    }
}
