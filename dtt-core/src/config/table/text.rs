//! Times and sizes as text: a number with a unit.

use std::time::Duration;

/// Nanoseconds of each unit, the longest first.
const TIMES: [(&str, u128); 8] = [
    ("w", 604_800_000_000_000),
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("min", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Bytes of each unit, the largest first. A number without a unit is bytes.
const SIZES: [(&str, u128); 5] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("", 1), ("B", 1)];

/// These are read, but never written.
const DECIMAL_SIZES: [(&str, u128); 3] = [("GB", 1_000_000_000), ("MB", 1_000_000), ("kB", 1_000)];

/// Other spellings of units.
const ALIASES: [(&str, &[&str]); 7] = [
    ("w", &["week", "weeks"]),
    ("d", &["day", "days"]),
    ("h", &["hr", "hrs", "hour", "hours"]),
    ("min", &["m", "mins", "minute", "minutes"]),
    ("s", &["sec", "secs", "second", "seconds"]),
    ("ms", &["millisecond", "milliseconds"]),
    ("B", &["byte", "bytes"]),
];

/// A time as text: a number and one of `w`, `d`, `h`, `min`, `s`, `ms`, `us` and `ns`, as `250ms` or `1.5s`. Only 0 needs no unit.
/// `30m`, `30 days` and `1h30m` work too.
pub fn parse_time(text: &str) -> Option<Duration> {
    if time_readings(text).is_some() {
        return None;
    }
    let nanos = if text == "0" { 0 } else { nanoseconds(text)? };
    // Times of more than 500 years are all the same: too long.
    Some(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
}

/// A time as the shortest text with one whole number: `1min`, `1500ms`.
pub fn show_time(time: Duration) -> String {
    if time.is_zero() {
        return "0s".to_owned();
    }
    // Earlier releases cannot read weeks.
    shown(time.as_nanos(), &TIMES[1..])
}

/// A size as text: a number of bytes, or of `KiB`, `MiB`, `GiB`, or the decimal `kB`, `MB` or `GB`, as `4096` or `1MiB`.
pub fn parse_size(text: &str) -> Option<u64> {
    let bytes = measure(text, &SIZES).or_else(|| measure(text, &DECIMAL_SIZES))?;
    u64::try_from(bytes).ok()
}

/// A size as the shortest text with one whole number: `4KiB`, `1000`.
pub fn show_size(bytes: u64) -> String {
    // Earlier releases cannot read GiB.
    if bytes == 0 { "0".to_owned() } else { shown(bytes.into(), &SIZES[1..]) }
}

/// Both readings of an ambiguous time. To systemd, `6M` is six months.
pub(super) fn time_readings(text: &str) -> Option<String> {
    nanoseconds(text)?;
    let number = number_before(text, "M")?;
    Some(format!("minutes or months; write {number}min, or a number of days"))
}

/// The number that has this unit, in exactly this spelling.
pub(crate) fn number_before<'a>(text: &'a str, unit: &str) -> Option<&'a str> {
    terms(text).into_iter().map(split).find(|(_, written)| *written == unit).map(|(number, _)| number)
}

/// The sum of a time's terms. Their units have to descend, since the `m` in `6m2w` cannot be meant as minutes.
fn nanoseconds(text: &str) -> Option<u128> {
    let mut sum = 0;
    let mut previous_scale = u128::MAX;

    for term in terms(text) {
        let scale = scale(split(term).1, &TIMES).filter(|scale| *scale < previous_scale)?;
        sum += measure(term, &TIMES)?;
        previous_scale = scale;
    }

    Some(sum)
}

/// Splits `1h 30m` into `1h` and `30m`.
fn terms(mut text: &str) -> Vec<&str> {
    let mut terms = Vec::new();

    loop {
        let (_, rest) = split(text);
        let Some(unit_length) = rest.find(|c: char| c.is_ascii_digit()) else { break };
        let (term, others) = text.split_at(text.len() - rest.len() + unit_length);
        terms.push(term.trim_end());
        text = others;
    }

    terms.push(text);
    terms
}

/// Both readings of an ambiguous size, such as `500M`.
pub(super) fn size_readings(text: &str) -> Option<String> {
    let (number, unit) = split(text);
    let mut pairs = DECIMAL_SIZES.iter().zip(SIZES);
    let ((decimal, _), (binary, _)) = pairs.find(|((name, _), _)| name[..1].eq_ignore_ascii_case(unit))?;
    parse_size(&format!("{number}{decimal}"))?;
    Some(format!("{number}{decimal} (powers of 1000) or {number}{binary} (powers of 1024); write one of them"))
}

/// The number and the unit.
fn split(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    (&text[..end], text[end..].trim_start())
}

fn scale(unit: &str, units: &[(&str, u128)]) -> Option<u128> {
    let alias = ALIASES.iter().find(|(_, aliases)| aliases.iter().any(|alias| alias.eq_ignore_ascii_case(unit)));
    let unit = alias.map_or(unit, |(name, _)| name);
    Some(units.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?.1)
}

/// Parses a decimal number with a unit, and rounds it down to the smallest unit.
fn measure(text: &str, units: &[(&str, u128)]) -> Option<u128> {
    let (number, unit) = split(text);
    let scale = scale(unit, units)?;
    let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
    if whole.is_empty() || part.is_empty() || whole.len() > 20 || part.len() > 9 || part.contains('.') {
        return None;
    }
    let power = 10_u128.pow(part.len() as u32);
    let part = part.parse::<u128>().ok()? * scale;
    // A size of `1.5` lacks its unit, and must not become one byte.
    if scale == 1 && part != 0 {
        return None;
    }
    Some(whole.parse::<u128>().ok()? * scale + part / power)
}

fn shown(value: u128, units: &[(&str, u128)]) -> String {
    let exact = units.iter().find(|(_, scale)| value.is_multiple_of(*scale));
    exact.map_or_else(|| value.to_string(), |(unit, scale)| format!("{}{unit}", value / scale))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_and_shown() {
        for (text, nanos, same) in [
            ("0", 0, "0s"),
            ("0ms", 0, "0s"),
            ("250ms", 250_000_000, "250ms"),
            ("1.5s", 1_500_000_000, "1500ms"),
            ("60s", 60_000_000_000, "1min"),
            ("90s", 90_000_000_000, "90s"),
            ("1 S", 1_000_000_000, "1s"),
            ("2h", 7_200_000_000_000, "2h"),
            ("0.001us", 1, "1ns"),
            ("2w", 1_209_600_000_000_000, "14d"),
            ("1h30m", 5_400_000_000_000, "90min"),
            ("1 minute 1.5 s", 61_500_000_000, "61500ms"),
        ] {
            let time = parse_time(text).expect(text);
            assert_eq!((time.as_nanos(), show_time(time).as_str()), (nanos, same), "{text}");
            assert_eq!(parse_time(same), Some(time));
        }
        for bad in [
            "", "10", "s", ".5s", "5.s", "1.5ns", "-1s", "1 0s", "1M", "1 month", "1 byte", "+1s", "1.2.3s", "1e3s",
            "٣s", "1h30", "1h30M", "6m2w", "1h1h", "1y6m", "1h-5m", " 1s",
        ] {
            assert_eq!(parse_time(bad), None, "{bad}");
        }
        assert_eq!(parse_time("99999999999999999999d"), Some(Duration::from_nanos(u64::MAX)));
    }

    #[test]
    fn sizes_are_read_and_shown() {
        for (text, bytes, same) in [
            ("0", 0, "0"),
            ("512", 512, "512"),
            ("4096B", 4096, "4KiB"),
            ("1MiB", 1 << 20, "1MiB"),
            ("1GiB", 1 << 30, "1024MiB"),
            ("4 kib", 4096, "4KiB"),
            ("0.5KiB", 512, "512"),
            ("1.2GiB", 1_288_490_188, "1288490188"),
        ] {
            assert_eq!((parse_size(text), show_size(bytes).as_str()), (Some(bytes), same), "{text}");
        }
        for bad in ["", "KiB", "1k", "1m", "1 000", "-1", "0.3B", "1.5", "1G", "99999999999999999999MiB"] {
            assert_eq!(parse_size(bad), None, "{bad}");
        }
    }
}
