//! Reads numbers, durations such as `1h30m`, and sizes such as `512M`.

use crate::time::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS};

/// The unit of a number. A number without a unit has this one.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Unit {
    Count,
    Milliseconds,
    Seconds,
    Days,
    Bytes,
}

impl Unit {
    /// The end of a field's name tells its unit.
    pub fn of_field(name: &str) -> Unit {
        match name.rsplit_once('_').map(|(_, end)| end) {
            Some("ms") => Unit::Milliseconds,
            Some("s") => Unit::Seconds,
            Some("days") => Unit::Days,
            Some("bytes") => Unit::Bytes,
            _ => Unit::Count,
        }
    }

    /// The way to write a number with this unit.
    pub fn example(self) -> Option<&'static str> {
        match self {
            Unit::Count => None,
            Unit::Milliseconds => Some("a duration such as `500ms` or `2s`"),
            Unit::Seconds => Some("a duration in whole seconds such as `90s` or `1h30m`"),
            Unit::Days => Some("a duration in whole days such as `30d` or `4w`"),
            Unit::Bytes => Some("a size such as `512M` or `1GiB`"),
        }
    }

    /// Continues "allowed: a whole number".
    pub fn alternative(self) -> String {
        self.example().map(|example| format!(", or {example}")).unwrap_or_default()
    }

    /// The whole number of this unit that the text means.
    pub fn read(self, text: &str) -> Option<i64> {
        let text = text.trim();
        let in_steps_of = |ms: i64| duration_ms(text).filter(|total| total % ms == 0).map(|total| total / ms);
        whole(text).or_else(|| match self {
            Unit::Count => None,
            Unit::Milliseconds => in_steps_of(1),
            Unit::Seconds => in_steps_of(SECOND_MS),
            Unit::Days => in_steps_of(DAY_MS),
            Unit::Bytes => size(text),
        })
    }

    /// A number of this unit for people, such as `1 h 30 min` or `512 MiB`. [`Unit::read`] returns exactly this number for it.
    pub fn show(self, number: i64) -> String {
        let shown = match self {
            Unit::Count => None,
            Unit::Milliseconds => show_duration(number),
            Unit::Seconds if number == 0 => Some("0 s".to_owned()),
            Unit::Seconds => number.checked_mul(SECOND_MS).and_then(show_duration),
            Unit::Days => number.checked_mul(DAY_MS).and_then(show_duration),
            Unit::Bytes => show_size(number),
        };
        shown.unwrap_or_else(|| number.to_string())
    }
}

fn show_duration(ms: i64) -> Option<String> {
    let days = if ms / DAY_MS == 1 { "day" } else { "days" };
    let parts =
        [(ms / DAY_MS, days), (ms / HOUR_MS % 24, "h"), (ms / MINUTE_MS % 60, "min"), (ms / SECOND_MS % 60, "s"), (ms % SECOND_MS, "ms")];
    let parts: Vec<String> = parts.iter().filter(|(count, _)| *count > 0).map(|(count, unit)| format!("{count} {unit}")).collect();
    (ms > 0).then(|| parts.join(" "))
}

/// Uses the largest unit that leaves no fraction.
fn show_size(bytes: i64) -> Option<String> {
    let factors = ["PiB", "PB", "TiB", "TB", "GiB", "GB", "MiB", "MB", "KiB", "kB", "bytes"].map(|unit| (size(&format!("1{unit}")), unit));
    let (factor, unit) = factors.into_iter().find(|(factor, _)| factor.is_some_and(|factor| bytes > 1 && bytes % factor == 0))?;
    Some(format!("{} {unit}", bytes / factor?))
}

/// Includes the notations of YAML: `3600.0`, `1e3`, `1_000`, `0x1F`, `0o17` and `0b11`.
fn whole(text: &str) -> Option<i64> {
    let text = &text.replace('_', "");
    let in_radix = |(prefix, radix)| i64::from_str_radix(text.strip_prefix(prefix)?, radix).ok();
    text.parse().ok().or_else(|| [("0x", 16), ("0o", 8), ("0b", 2)].into_iter().find_map(in_radix)).or_else(|| {
        // `10.000` is ten thousand in much of the world.
        let is_ambiguous = text.split_once('.').is_some_and(|(_, fraction)| fraction == "000");
        fraction(text).filter(|number| !is_ambiguous && number.fract() == 0.0 && number.abs() < 2_f64.powi(53)).map(|number| number as i64)
    })
}

/// A number that may have a fraction, such as `0.5`.
pub fn fraction(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number: &f64| number.is_finite())
}

/// A duration such as `90s`, `1h30m`, `1.5 hours` or `2 min 5 s`. A day has 24 hours.
pub fn duration_ms(text: &str) -> Option<i64> {
    let (mut rest, mut total) = (text.trim(), 0_i64);
    loop {
        let (amount, unit, tail) = amount_and_unit(rest)?;
        // By itself, `3M` may mean months.
        if unit == "M" && total == 0 {
            return None;
        }
        let unit_ms = match unit.to_lowercase().as_str() {
            "w" | "week" | "weeks" => 7 * DAY_MS,
            "d" | "day" | "days" => DAY_MS,
            "h" | "hr" | "hrs" | "hour" | "hours" => HOUR_MS,
            "m" | "min" | "mins" | "minute" | "minutes" => MINUTE_MS,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND_MS,
            "ms" => 1,
            _ => return None,
        };
        let (ms, is_exact) = product(amount, unit_ms)?;
        total = total.checked_add(ms).filter(|_| is_exact)?;
        rest = tail.trim_start();
        if rest.is_empty() {
            return Some(total);
        }
    }
}

/// `M`, `Mi` and `MiB` are powers of 1024, as in systemd and Docker. `MB` is a power of 1000. Drops a fraction of a byte.
fn size(text: &str) -> Option<i64> {
    let (amount, unit, _) = amount_and_unit(text).filter(|(_, _, rest)| rest.is_empty())?;
    let unit = unit.to_lowercase();
    let factor = match unit.as_str() {
        "b" | "byte" | "bytes" => 1,
        _ => {
            let (prefix, rest) = unit.split_at_checked(1)?;
            let base: i64 = if rest == "b" { 1000 } else { ["", "i", "ib"].contains(&rest).then_some(1024)? };
            base.pow("kmgtp".find(prefix)? as u32 + 1)
        }
    };
    product(amount, factor).map(|(bytes, _)| bytes)
}

/// Splits `1.5 h30m` into `1.5`, `h` and `30m`.
fn amount_and_unit(text: &str) -> Option<(&str, &str, &str)> {
    let (amount, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let rest = rest.trim_start();
    let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_alphabetic()).unwrap_or(rest.len()));
    Some((amount, unit, rest))
}

/// Multiplies a decimal number. Also returns whether the result has lost no fraction.
fn product(amount: &str, factor: i64) -> Option<(i64, bool)> {
    let (before, after) = amount.split_once('.').unwrap_or((amount, ""));
    let scaled = format!("{before}{after}").parse::<i128>().ok()?.checked_mul(factor.into())?;
    let scale = 10_i128.checked_pow(after.len().try_into().ok()?)?;
    Some(((scaled / scale).try_into().ok()?, scaled % scale == 0))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_number_is_read_in_its_unit() {
        for (unit, texts, number) in [
            (Unit::Count, &["1000", " +1000 ", "1_000", "1e3", "1000.0", "01000", "0x3e8"][..], 1_000),
            (Unit::Seconds, &["5400", "5400s", "1h30m", "1H30M", "1.5h", "90 min", "1 h 30 min", "30m1h", "1\u{a0}hour 30 minutes"], 5_400),
            (Unit::Milliseconds, &["1250", "1.250 s", "1s250ms"], 1_250),
            (Unit::Days, &["14", "2w", "336h"], 14),
            (Unit::Bytes, &["536870912", "512M", "512m", "512Mi", "512 MiB", "0.5G"], 512 << 20),
            (Unit::Bytes, &["2MB", "2000 kB", "2000000 B"], 2_000_000),
        ] {
            texts.iter().for_each(|text| assert_eq!(unit.read(text), Some(number), "{text}"));
        }
    }

    #[test]
    fn a_text_that_is_only_partly_understood_is_refused() {
        for text in ["", "h", "1h30", "1h x", "1.5", "1.5s", "1,5h", "3M", "1y", "-1h", "1.2.3h", "10.000", "inf", "99999999999999d", "1G"]
        {
            assert_eq!(Unit::Seconds.read(text), None, "{text}");
        }
        for text in ["M", "1G 2M", "1Gx", "1 ä", "1h", "-1M", "99999999P"] {
            assert_eq!(Unit::Bytes.read(text), None, "{text}");
        }
        assert_eq!(Unit::Count.read("3s"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_shown_number_reads_back(number in any::<i64>(), shift in 0..64_u32, factor in prop::sample::select(&[1, 60, 1_000, 1 << 20][..])) {
            let number = (number >> shift).saturating_mul(factor);
            for unit in [Unit::Count, Unit::Milliseconds, Unit::Seconds, Unit::Days, Unit::Bytes] {
                prop_assert_eq!(unit.read(&unit.show(number)), Some(number), "{}", unit.show(number));
            }
        }

        #[test]
        fn the_parts_of_a_duration_add_up_and_a_tail_is_never_ignored(h in 0..999_i64, m in 0..999_i64, gap in " ?", tail in "[0-9.,:x-z]{1,3}") {
            let text = format!("{h}{gap}h{gap}{m}{gap}min");
            prop_assert_eq!(Unit::Seconds.read(&text), Some(h * 3_600 + m * 60));
            prop_assert_eq!(Unit::Seconds.read(&format!("{text}{gap}{tail}")), None);
        }
    }
}
