//! Groups the lines of iCalendar into events and zones. The tree of `ical` has no line numbers, and takes any `END` for the right one.

use ical::tree::cst::IcalCst;
use ical::tree::line::IcalLine;
use ical::tz::IcalTz;

use super::found::{Flaw, quoted};

pub struct Component<'a> {
    pub kind: String,
    pub line: usize,
    properties: Vec<IcalLine<'a>>,
    /// Only for a `VTIMEZONE`.
    pub zone: Option<IcalTz>,
    pub children: Vec<Component<'a>>,
}

impl<'a> Component<'a> {
    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &IcalLine<'a>> {
        self.properties.iter().filter(move |line| line.name.get().trim().eq_ignore_ascii_case(name))
    }

    pub fn one(&self, name: &'static str) -> Result<Option<&IcalLine<'a>>, String> {
        if self.all(name).count() > 1 { Err(format!("it has {name} twice")) } else { Ok(self.all(name).next()) }
    }

    /// Without escapes. Empty if there is no such property.
    pub fn text(&self, name: &'static str) -> String {
        self.all(name).map(|line| line.value.decode()).collect::<Vec<_>>().join(", ").trim().to_owned()
    }

    pub fn is(&self, name: &'static str, value: &str) -> bool {
        self.text(name).eq_ignore_ascii_case(value)
    }
}

pub fn parameter(line: &IcalLine, name: &str) -> Option<String> {
    let found = line.params.iter().find(|parameter| parameter.name.get().eq_ignore_ascii_case(name))?;
    Some(found.values.iter().map(|value| value.get().trim_matches('"')).collect::<Vec<_>>().join(","))
}

/// The calendars in these unfolded lines.
pub fn calendars(lines: &[(usize, String)]) -> Result<Vec<Component<'_>>, Flaw> {
    let (mut calendars, mut open) = (Vec::new(), Vec::<(usize, Component)>::new());
    for (index, (number, text)) in lines.iter().enumerate().filter(|(_, (_, text))| !text.trim().is_empty()) {
        let flaw = |why: &str| (*number, format!("{} {why}", quoted(text)));
        let (line, _) = IcalLine::take(text.as_bytes()).map_err(|_| flaw("is not a line of iCalendar, which has the form NAME:VALUE"))?;
        let (name, kind) = (line.name.get().to_uppercase(), line.raw_value_str().trim().to_uppercase());
        match (&*name, &*kind, open.len()) {
            ("BEGIN", "VCALENDAR", 1..) | ("BEGIN", "VEVENT", 2..) | ("BEGIN", _, IcalCst::DEPTH_MAX..) => {
                return Err(flaw("comes too early. An END is missing before it"));
            }
            ("BEGIN", "VCALENDAR", 0) | ("BEGIN", _, 1..) => {
                open.push((index, Component { kind, line: *number, properties: Vec::new(), zone: None, children: Vec::new() }));
            }
            (_, _, 0) => return Err(flaw("is not between BEGIN:VCALENDAR and END:VCALENDAR")),
            ("VERSION", "1.0", 1) => return Err(flaw("is the old vCalendar. Export the file as iCalendar (.ics)")),
            ("END", ..) => {
                let (first, mut ended) =
                    open.pop().filter(|(_, it)| it.kind == kind).ok_or_else(|| flaw("does not match the last BEGIN"))?;
                ended.zone = (kind == "VTIMEZONE").then(|| zone(&lines[first..=index])).flatten();
                open.last_mut().map_or(&mut calendars, |(_, parent)| &mut parent.children).push(ended);
            }
            (_, _, depth) => open[depth - 1].1.properties.push(line),
        }
    }
    open.pop().map_or(Ok(calendars), |(_, it)| Err((it.line, format!("{} has no END, so the file is cut off", quoted(&it.kind)))))
}

fn zone(lines: &[(usize, String)]) -> Option<IcalTz> {
    let lines: String = lines.iter().flat_map(|(_, line)| [line.trim_end(), "\n"]).collect();
    let text = format!("BEGIN:VCALENDAR\n{lines}END:VCALENDAR\n");
    IcalTz::of_components(&IcalCst::parse(&text).ok()?.decode().components).pop().filter(|zone| !zone.observances.is_empty())
}
