//! Splits and encodes DER elements, without the parser under test.

/// Returns the tag and content of each element, or `None` unless the input consists of elements.
pub(crate) fn elements(mut input: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut found = Vec::new();
    while let Some(&tag) = input.split_off_first() {
        let len = match *input.split_off_first()? {
            short @ ..=0x7f => usize::from(short),
            long @ 0x81..=0x83 => {
                let digits = input.split_off(..usize::from(long - 0x80))?;
                digits.iter().fold(0, |len, digit| len << 8 | usize::from(*digit))
            }
            _ => return None,
        };
        found.push((tag, input.split_off(..len)?));
    }
    Some(found)
}

/// Encodes an element with the shortest form of its length.
pub(crate) fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let head = match content.len().to_be_bytes() {
        [.., 0, 0, low @ ..0x80] => vec![tag, low],
        [.., 0, 0, low] => vec![tag, 0x81, low],
        [.., 0, middle, low] => vec![tag, 0x82, middle, low],
        [.., high, middle, low] => vec![tag, 0x83, high, middle, low],
    };
    [&head, content].concat()
}
