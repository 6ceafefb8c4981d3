//! Formats that schedulers in Go share: schedules of robfig/cron, and durations.

/// Converts a schedule with five fields, or with six that begin with seconds. In Go, a step in a day field does not count as a star. So
/// `*/2` and `FRI` mean odd dates or Fridays, while a crontab requires both.
pub fn schedule(text: &str) -> Result<String, String> {
    let (zone, expression) = match text.trim().split_once(char::is_whitespace) {
        Some((zone, rest)) if crate::schedule::names_zone(zone) => (format!("{zone} "), rest.trim()),
        _ => (String::new(), text.trim()),
    };
    if let Some(period) = expression.strip_prefix("@every ") {
        let seconds = duration_s(period).ok_or_else(|| format!("`{period}` is not a duration"))?;
        return Ok(format!("{zone}@every {}s", seconds.max(1.0).round()));
    }
    if expression.starts_with('@') {
        return Ok(format!("{zone}{}", if expression == "@minutely" { "* * * * *" } else { expression }));
    }
    let mut fields: Vec<String> = expression.split_whitespace().map(str::to_owned).collect();
    let count = fields.len();
    if !(5..=6).contains(&count) {
        return Err(format!("`{expression}` has {count} fields, not 5 or 6"));
    }
    for (index, field) in fields.iter_mut().enumerate() {
        // In Dkron, `~` is a value that depends on the job's name, like `H`.
        *field = field.replace('~', "H");
        let range = match count - index {
            3 => "1-31",
            1 => "0-6",
            _ => continue,
        };
        *field = field.split(',').map(|item| without_star(item, range)).collect::<Vec<_>>().join(",");
    }
    if count == 6 && fields[0] == "0" {
        fields.remove(0);
    }
    Ok(format!("{zone}{}", fields.join(" ")))
}

fn without_star(item: &str, range: &str) -> String {
    match item.split_once('/') {
        Some(("*" | "?", step)) if step != "1" => format!("{range}/{step}"),
        _ => item.to_owned(),
    }
}

/// Parses durations such as `1h30m`, `1.5h` or `100ms`.
pub fn duration_s(text: &str) -> Option<f64> {
    let (mut rest, mut seconds) = (text.trim(), 0.0);
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let (unit, tail) = tail.split_at(tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len()));
        let unit_s = match unit {
            "h" => 3_600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 0.001,
            "us" | "µs" => 0.000_001,
            "ns" => 0.000_000_001,
            _ => return None,
        };
        seconds += number.parse::<f64>().ok()? * unit_s;
        rest = tail;
    }
    (!text.trim().is_empty()).then_some(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules_keep_their_meaning() {
        for (text, here) in [
            ("0 0 */2 * FRI", "0 0 1-31/2 * FRI"),
            ("0 0 ? * */2", "0 0 ? * 0-6/2"),
            ("*/5 * * * *", "*/5 * * * *"),
            ("0 */15 * * * *", "*/15 * * * *"),
            ("30 0 0 */3 * *", "30 0 0 1-31/3 * *"),
            ("0 ~ ~/6 * * *", "H H/6 * * *"),
            ("@every 1.5h", "@every 5400s"),
            ("@minutely", "* * * * *"),
            ("@daily", "@daily"),
            ("CRON_TZ=Asia/Tokyo 0 6 * * ?", "CRON_TZ=Asia/Tokyo 0 6 * * ?"),
        ] {
            assert_eq!(schedule(text).as_deref(), Ok(here));
        }
        assert!(schedule("0 0 *").is_err() && schedule("@every soon").is_err());
        assert_eq!((duration_s("1h30m10s"), duration_s("250ms"), duration_s(""), duration_s("5")), (Some(5410.0), Some(0.25), None, None));
    }
}
