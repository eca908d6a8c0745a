//! Formats sizes so that people can read them.

/// Formats a number of bytes with two significant digits, such as `20 kB` and `3.0 MB`. One kB is 1000 bytes, as in
/// Go's tools.
#[must_use]
pub fn human_size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    if bytes < 10 {
        return format!("{bytes} B");
    }
    let mut place = 0;
    let mut unit_bytes = 1_u64;
    while bytes / unit_bytes >= 1000 {
        unit_bytes *= 1000;
        place += 1;
    }
    let tenths = (u128::from(bytes) * 10 + u128::from(unit_bytes) / 2) / u128::from(unit_bytes);
    let (whole, rest) = (tenths / 10, tenths % 10);
    if whole < 10 {
        return format!("{whole}.{rest} {}", UNITS[place]);
    }
    // Like Go's tools, this rounds to tenths first and then to integers, with halves to the even number.
    let is_more = rest > 5 || (rest == 5 && whole % 2 == 1);
    format!("{} {}", whole + u128::from(is_more), UNITS[place])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_sizes_are_formatted_like_go() {
        for (bytes, expected) in [
            (0, "0 B"),
            (9, "9 B"),
            (82, "82 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (9_950, "10 kB"),
            (20_480, "20 kB"),
            (278_528, "278 kB"),
            (279_528, "280 kB"),
            (3_035_136, "3.0 MB"),
            (82_854_982, "83 MB"),
            (u64::MAX, "18 EB"),
        ] {
            assert_eq!(human_size(bytes), expected);
        }
    }
}
