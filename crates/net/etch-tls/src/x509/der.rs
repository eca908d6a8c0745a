//! Reads DER strictly. Every function returns `None` for malformed input.

use chrono::{DateTime, NaiveDate};

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// Added to the number of a context-specific field that holds a plain value.
pub(super) const FIELD: u8 = 0x80;
/// Added to the number of a context-specific field that holds other elements.
pub(super) const NESTED_FIELD: u8 = 0xa0;
/// An encoded NULL element, with tag and length.
pub(super) const NULL: &[u8] = &[0x05, 0x00];

const UTF8_STRING: u8 = 0x0c;
const NUMERIC_STRING: u8 = 0x12;
const PRINTABLE_STRING: u8 = 0x13;
const TELETEX_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const BMP_STRING: u8 = 0x1e;

/// The elements that have not been read yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_at(self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    pub(super) fn is_at_time(self) -> bool {
        self.is_at(UTC_TIME) || self.is_at(GENERALIZED_TIME)
    }

    /// Returns the tag and the content of the next element.
    pub(super) fn any(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[tag, first], mut rest) = self.0.split_first_chunk()?;
        let mut length = usize::from(first);
        if first >= 0x80 {
            let digits;
            (digits, rest) = rest.split_at_checked(length - 0x80)?;
            if digits.len() > 4 || *digits.first()? == 0 {
                return None;
            }
            length = digits.iter().fold(0, |sum, digit| (sum << 8) | usize::from(*digit));
        }
        let has_long_tag = tag & 0x1f == 0x1f;
        if has_long_tag || (first >= 0x80 && length < 0x80) {
            return None;
        }
        let content;
        (content, self.0) = rest.split_at_checked(length)?;
        Some((tag, content))
    }

    /// Returns the content of the next element, which must have this tag.
    pub(super) fn bytes(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.any().filter(|(found, _)| *found == tag).map(|(_, content)| content)
    }

    /// Returns the next element with its tag and length.
    pub(super) fn whole(&mut self) -> Option<&'a [u8]> {
        let before = self.0;
        self.any()?;
        before.get(..before.len() - self.0.len())
    }

    pub(super) fn nested(&mut self, tag: u8) -> Option<Self> {
        self.bytes(tag).map(Self)
    }

    /// Like [`Reader::nested`], but a missing element counts as an empty one.
    pub(super) fn optional(&mut self, tag: u8) -> Option<Self> {
        if self.is_at(tag) { self.nested(tag) } else { Some(Self(&[])) }
    }

    /// Calls `read` until nothing is left.
    pub(super) fn all<T>(mut self, mut read: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        while !self.is_empty() {
            items.push(read(&mut self)?);
        }
        Some(items)
    }

    /// Reads a boolean that is false if it is missing.
    pub(super) fn flag(&mut self) -> Option<bool> {
        if !self.is_at(BOOLEAN) {
            return Some(false);
        }
        match self.bytes(BOOLEAN)? {
            [0x00] => Some(false),
            [0xff] => Some(true),
            _ => None,
        }
    }

    /// Reads an integer of any size that is not negative, and returns it without leading zeros.
    pub(super) fn unsigned(&mut self) -> Option<&'a [u8]> {
        let digits = self.integer(INTEGER).filter(|digits| digits[0] < 0x80)?;
        Some(digits.strip_prefix(&[0]).unwrap_or(digits))
    }

    pub(super) fn number(&mut self, tag: u8) -> Option<i64> {
        let digits = self.integer(tag).filter(|digits| digits.len() <= 8)?;
        let sign = if digits[0] < 0x80 { 0 } else { -1 };
        Some(digits.iter().fold(sign, |sum, digit| (sum << 8) | i64::from(*digit)))
    }

    /// Reads an integer and returns its bytes, of which there is at least one.
    fn integer(&mut self, tag: u8) -> Option<&'a [u8]> {
        let is_padded =
            |digits: &[u8]| matches!(digits, [0, 0..=0x7f, ..] | [0xff, 0x80..=0xff, ..]);
        self.bytes(tag).filter(|digits| !digits.is_empty() && !is_padded(digits))
    }

    /// Returns the bytes of a bit string, whose unused bits are zero.
    pub(super) fn bits(&mut self) -> Option<&'a [u8]> {
        let (&unused, bytes) = self.bytes(BIT_STRING)?.split_first()?;
        let zeros = bytes.last().map_or(0, |last| last.trailing_zeros().min(7));
        (u32::from(unused) <= zeros).then_some(bytes)
    }

    /// Reads a bit string that consists of whole bytes.
    pub(super) fn aligned_bits(&mut self) -> Option<&'a [u8]> {
        self.bytes(BIT_STRING)?.strip_prefix(&[0])
    }

    /// Reads an object identifier whose numbers fit into 31 bits.
    pub(super) fn oid(&mut self) -> Option<&'a [u8]> {
        let fits = |arc: &[u8]| arc.len() < 5 || (arc.len() == 5 && arc[0] < 0x88);
        self.large_oid().filter(|oid| arcs(oid).all(fits))
    }

    pub(super) fn large_oid(&mut self) -> Option<&'a [u8]> {
        let oid = self.bytes(OID)?;
        (*oid.last()? < 0x80 && arcs(oid).all(|arc| arc[0] != 0x80)).then_some(oid)
    }

    /// Reads an algorithm identifier: its object identifier, and its parameters if it has any.
    pub(super) fn algorithm(&mut self) -> Option<(&'a [u8], &'a [u8])> {
        let mut fields = self.nested(SEQUENCE)?;
        Some((fields.oid()?, if fields.is_empty() { &[] } else { fields.whole()? }))
    }

    /// Reads any of the string types that names use.
    pub(super) fn text(&mut self) -> Option<String> {
        let (tag, bytes) = self.any()?;
        let is_allowed = |byte: &u8| match tag {
            PRINTABLE_STRING => byte.is_ascii_alphanumeric() || b" &'()*+,-./:=?".contains(byte),
            NUMERIC_STRING => byte.is_ascii_digit() || *byte == b' ',
            IA5_STRING => byte.is_ascii(),
            _ => true,
        };
        match tag {
            UTF8_STRING => String::from_utf8(bytes.to_vec()).ok(),
            BMP_STRING => two_byte_text(bytes),
            PRINTABLE_STRING | NUMERIC_STRING | IA5_STRING | TELETEX_STRING => {
                bytes.iter().map(|byte| is_allowed(byte).then_some(char::from(*byte))).collect()
            }
            _ => None,
        }
    }

    /// Reads a time, in seconds since 1970.
    pub(super) fn time(&mut self) -> Option<i64> {
        let (tag, text) = self.any()?;
        let (digits, zone) = text.split_at(text.iter().position(|it| !it.is_ascii_digit())?);
        let (year, rest) = match (tag, &pairs(digits)?[..]) {
            (GENERALIZED_TIME, &[century, year, month, day, hour, minute, second]) => {
                (century * 100 + year, [month, day, hour, minute, second])
            }
            (UTC_TIME, &[year, month, day, hour, minute, ref second @ ..]) if second.len() < 2 => {
                let century = if year < 50 { 2000 } else { 1900 };
                (century + year, [month, day, hour, minute, second.first().copied().unwrap_or(0)])
            }
            _ => return None,
        };
        let [month, day, hour @ ..24, minute @ ..60, second @ ..60] = rest else { return None };
        let minutes = (days(year, month, day)? * 24 + hour) * 60 + minute - zone_minutes(zone)?;
        Some(minutes * 60 + second)
    }
}

fn arcs(oid: &[u8]) -> impl Iterator<Item = &[u8]> {
    oid.split_inclusive(|byte| *byte < 0x80)
}

fn two_byte_text(bytes: &[u8]) -> Option<String> {
    let (units, []) = bytes.strip_suffix(&[0, 0]).unwrap_or(bytes).as_chunks() else { return None };
    let letter = |unit: &[u8; 2]| match u16::from_be_bytes(*unit) {
        0xfdd0..=0xfdef | 0xfffe.. => None,
        unit => char::from_u32(unit.into()),
    };
    units.iter().map(letter).collect()
}

/// Reads numbers of two decimal digits each.
fn pairs(digits: &[u8]) -> Option<Vec<i64>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(10).map(i64::from);
    digits.chunks(2).map(|pair| Some(digit(&pair[0])? * 10 + digit(pair.get(1)?)?)).collect()
}

fn zone_minutes(zone: &[u8]) -> Option<i64> {
    let (sign, digits) = match zone {
        b"Z" => return Some(0),
        [b'+', digits @ ..] => (1, digits),
        [b'-', digits @ ..] => (-1, digits),
        _ => return None,
    };
    let [hours @ ..24, minutes @ ..60] = pairs(digits)?[..] else { return None };
    Some(sign * (hours * 60 + minutes)).filter(|offset| *offset != 0)
}

/// Returns the days from 1970 to a date, if the date exists.
fn days(year: i64, month: i64, day: i64) -> Option<i64> {
    let date = NaiveDate::from_ymd_opt(
        year.try_into().ok()?,
        month.try_into().ok()?,
        day.try_into().ok()?,
    )?;
    Some((date - DateTime::UNIX_EPOCH.date_naive()).num_days())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_parse_to_unix_seconds_and_invalid_dates_are_refused() {
        for (tag, text, expected) in [
            (UTC_TIME, "700101000000Z", Some(0)),
            (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
            (UTC_TIME, "5001010000Z", Some(-631_152_000)),
            (UTC_TIME, "700101013000+0130", Some(0)),
            (GENERALIZED_TIME, "20000229120001Z", Some(951_825_601)),
            (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
            (GENERALIZED_TIME, "21000229000000Z", None),
            (GENERALIZED_TIME, "20200101000000.5Z", None),
            (UTC_TIME, "200001000000Z", None),
            (UTC_TIME, "201301000000Z", None),
            (UTC_TIME, "200101240000Z", None),
            (UTC_TIME, "200101000000", None),
        ] {
            let element = [&[tag, u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
            assert_eq!(Reader(&element).time(), expected, "{text}");
        }
    }

    #[test]
    fn non_minimal_indefinite_and_truncated_lengths_are_refused() {
        assert_eq!(Reader(&[4, 1, 7]).any(), Some((4, &[7][..])));
        for bad in [&[4, 0x81, 1, 7][..], &[4, 0x80, 7, 0, 0], &[4, 2, 7], &[4, 0xff], &[4], &[]] {
            assert_eq!(Reader(bad).any(), None, "{bad:?}");
        }
    }
}
