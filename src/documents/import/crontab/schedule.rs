//! The five fields of a crontab's line.

struct Field {
    name: &'static str,
    first: u32,
    last: u32,
    /// The number of values. A longer step means once.
    count: u32,
    names: &'static [&'static str],
}

const MONTHS: &[&str] = &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const FIELDS: [Field; 5] = [
    Field { name: "minute", first: 0, last: 59, count: 60, names: &[] },
    Field { name: "hour", first: 0, last: 23, count: 24, names: &[] },
    Field { name: "day of the month", first: 1, last: 31, count: 31, names: &[] },
    Field { name: "month", first: 1, last: 12, count: 12, names: MONTHS },
    Field { name: "day of the week", first: 0, last: 7, count: 7, names: WEEKDAYS },
];

/// Converts the five fields to our syntax.
pub fn convert(fields: [&str; 5]) -> Result<String, String> {
    let fields = FIELDS.iter().zip(fields).map(|(field, text)| field.read(text));
    Ok(fields.collect::<Result<Vec<_>, _>>()?.join(" "))
}

/// Whether a word could be a field in any kind of cron, such as `*/5`, `?`, `2027`, `6L` or `MON-FRI`.
pub fn looks_like_field(word: &str) -> bool {
    let is_name = |part: &str| WEEKDAYS.iter().any(|name| name.eq_ignore_ascii_case(part));
    let is_value = |part: &str| is_name(part) || part.bytes().all(|byte| byte.is_ascii_digit() || b"*?".contains(&byte));
    word.split([',', '-', '/', '#']).all(|part| !part.is_empty() && is_value(part.strip_suffix('L').unwrap_or(part)))
}

impl Field {
    fn number(&self, text: &str) -> Result<u32, String> {
        let named = self.names.iter().position(|name| name.eq_ignore_ascii_case(text)).map(|index| index as u32 + self.first);
        let number = named.or_else(|| digits(text));
        let number = number.filter(|number| (self.first..=self.last).contains(number));
        number.ok_or_else(|| format!("`{text}` is not a valid {} in cron, which allows {} to {}", self.name, self.first, self.last))
    }

    /// Converts a field to our syntax.
    fn read(&self, text: &str) -> Result<String, String> {
        text.split(',').map(|item| self.item(item)).collect::<Result<Vec<_>, _>>().map(|items| items.join(","))
    }

    fn item(&self, item: &str) -> Result<String, String> {
        // In other versions of cron, this is a random time that changes at each start.
        if let Some((from, to)) = item.split_once('~') {
            let from = if from.is_empty() { self.first } else { self.number(from)? };
            let to = if to.is_empty() { self.first + self.count - 1 } else { self.number(to)? };
            return Ok(format!("H({from}-{to})"));
        }
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let is_range = match range.split_once('-') {
            _ if range == "*" => true,
            None => self.number(range).map(|_| false)?,
            Some((from, to)) if self.number(from)? > self.number(to)? => {
                return Err(format!("`{range}` is a backward range, so Debian's cron never runs this entry. Split it into two ranges"));
            }
            Some(_) => true,
        };
        let Some(step) = step else { return Ok(item.to_owned()) };
        match digits(step) {
            _ if !is_range => Err(format!("`{item}` is not a valid {} in cron: a step needs a range", self.name)),
            // A longer step matches only the first value.
            Some(step @ 1..) => Ok(format!("{range}/{}", step.min(self.count))),
            _ => Err(format!("`{item}` is not a valid {} in cron", self.name)),
        }
    }
}

fn digits(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}
