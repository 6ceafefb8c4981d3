//! Amounts in the formats of Kubernetes, systemd and Dkron.

use serde_json::{Number, Value};

const UNITS: &[(&str, f64)] = &[
    ("Ki", 1_024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("m", 1e-3),
];

/// Parses `500m`, `1.5` or `128Mi`.
pub fn quantity(value: &Value) -> Option<f64> {
    let text = match value {
        Value::String(text) => text.trim(),
        number => return number.as_f64(),
    };
    let (number, factor) = UNITS.iter().find_map(|(unit, factor)| Some((text.strip_suffix(unit)?, *factor))).unwrap_or((text, 1.0));
    Some(number.parse::<f64>().ok()? * factor).filter(|amount| amount.is_finite() && *amount > 0.0)
}

/// Bytes with the units of Kubernetes.
pub fn bytes(value: &Value) -> Option<u64> {
    quantity(value).map(|bytes| bytes as u64)
}

/// Bytes in systemd and Dkron, such as `512M` or `1.5GB`. There, K means 1,024, even without an `i`.
pub fn binary_bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_uppercase().replace(' ', "");
    let text = text.strip_suffix("BYTES").or_else(|| text.strip_suffix('B')).unwrap_or(&text);
    bytes(&Value::from(if text.ends_with(['K', 'M', 'G', 'T']) { format!("{text}i") } else { text.to_owned() }))
}

/// Processor cores with three decimals.
pub fn cores(value: &Value) -> Option<Value> {
    let cores = (quantity(value)? * 1_000.0).round() / 1_000.0;
    if cores.fract() == 0.0 { Some((cores as u64).into()) } else { Number::from_f64(cores).map(Value::Number) }
}

/// Parses a time span of systemd.time(7), such as `1h 30min`, `90` or `2days`. Returns seconds.
pub fn span_s(text: &str) -> Option<u64> {
    let (mut rest, mut seconds) = (text.trim(), 0.0);
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len()));
        let tail = tail.trim_start();
        let (unit, tail) = tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        let unit_s = match unit {
            "ms" | "msec" => 0.001,
            "" | "s" | "sec" | "second" | "seconds" => 1.0,
            "m" | "min" | "minute" | "minutes" => 60.0,
            "h" | "hr" | "hour" | "hours" => 3_600.0,
            "d" | "day" | "days" => 86_400.0,
            "w" | "week" | "weeks" => 604_800.0,
            "M" | "month" | "months" => 2_629_800.0,
            "y" | "year" | "years" => 31_557_600.0,
            _ => return None,
        };
        seconds += number.parse::<f64>().ok()? * unit_s;
        rest = tail.trim_start();
    }
    (!text.trim().is_empty()).then_some(seconds as u64)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn amounts_are_read() {
        assert_eq!(
            (bytes(&json!("128Mi")), bytes(&json!("1G")), bytes(&json!(4096)), bytes(&json!("x"))),
            (Some(134_217_728), Some(1_000_000_000), Some(4096), None)
        );
        assert_eq!((cores(&json!("500m")), cores(&json!("2")), cores(&json!(0.25))), (Some(json!(0.5)), Some(json!(2)), Some(json!(0.25))));
        assert_eq!(
            (span_s("1h 30min"), span_s("90"), span_s("2days"), span_s("infinity"), span_s("")),
            (Some(5_400), Some(90), Some(172_800), None, None)
        );
    }
}
