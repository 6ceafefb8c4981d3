//! Follows the output of a run by server-sent events until the run ends. Reconnects if necessary.

use std::io::{self, BufRead, BufReader, Read};
use std::thread::sleep;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::api::{Api, Ask, parse};
use crate::cli::StreamName;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::parameters::{FOLLOW, STREAM};
use chrono_flow_api::views::events;
use chrono_flow_api::views::summaries::RunSummary;

use super::describe::is_final;
use super::terminal::Printer;
use super::waiting;

/// How long to continue without an event.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(250);
/// Maximum length of a line in the stream. Those of a server are much shorter.
const LINE_BYTES_MAX: u64 = 16 << 20;
/// The client copies output in pieces of this size.
const CHUNK_BYTES: usize = 64 * 1024;

/// The current output of a run.
pub fn so_far(api: &Api, screen: &Screen, id: &str, stream: Option<StreamName>) -> Outcome {
    let mut reader = api.open(&Ask::get(format!("/runs/{id}/output{}", query(stream, '?'))))?;
    let mut chunk = vec![0; CHUNK_BYTES];
    let (mut printer, mut is_empty) = (Printer::new(screen), true);
    loop {
        let bytes = reader
            .read(&mut chunk)
            .map_err(|error| Failure::Unreachable(format!("the connection was lost while reading the output: {error}")))?;
        if bytes == 0 {
            break;
        }
        is_empty = false;
        printer.out(&chunk[..bytes])?;
    }
    let run = is_empty.then(|| api.get(format!("/runs/{id}")).and_then(|answer| answer.read::<RunSummary>()).ok()).flatten();
    if let Some(why) = run.and_then(|run| run.output_missing) {
        note(format_args!("The output of this run is missing: {why}."));
    }
    Ok(0)
}

/// Follows the output until the run has ended. Returns the run in the last event.
pub fn output(api: &Api, screen: &Screen, id: &str, stream: Option<StreamName>) -> Result<Option<String>, Failure> {
    let _watch = waiting::watch(api, id);
    Follower::new(api, screen, id, stream).follow()
}

/// Shows the output of the command, and returns the run that has ended.
pub fn to_the_end(api: &Api, screen: &Screen, id: &str) -> Result<String, Failure> {
    let _watch = waiting::watch(api, id);
    let followed = Follower::new(api, screen, id, None).follow();
    let end = match followed {
        Ok(end) => end,
        // If the reader has closed the pipe, the result of the run is still returned.
        Err(Failure::Closed) => None,
        Err(failure) => return Err(failure),
    };
    end.filter(|text| parse(text).is_ok_and(|run| is_final(&run))).map_or_else(|| poll(api, id), Ok)
}

/// The query parameter for one stream.
fn query(stream: Option<StreamName>, separator: char) -> String {
    match stream {
        Some(StreamName::Stdout) => format!("{separator}{STREAM}=stdout"),
        Some(StreamName::Stderr) => format!("{separator}{STREAM}=stderr"),
        None => String::new(),
    }
}

fn poll(api: &Api, id: &str) -> Result<String, Failure> {
    loop {
        let answer = api.get(format!("/runs/{id}"))?;
        if is_final(&answer.read()?) {
            return Ok(answer.text);
        }
        sleep(PAUSE);
    }
}

struct Follower<'a> {
    api: &'a Api,
    screen: &'a Screen,
    printer: Printer<'a>,
    path: String,
    /// If only one stream is requested, it goes to standard output, even if it is standard error.
    is_one_stream: bool,
    last_id: Option<String>,
}

impl<'a> Follower<'a> {
    fn new(api: &'a Api, screen: &'a Screen, id: &str, stream: Option<StreamName>) -> Follower<'a> {
        let path = format!("/runs/{id}/output?{FOLLOW}=true{}", query(stream, '&'));
        Follower { api, screen, printer: Printer::new(screen), path, is_one_stream: stream.is_some(), last_id: None }
    }

    /// The run in the last event, if it has arrived.
    fn follow(&mut self) -> Result<Option<String>, Failure> {
        let mut silent_since = Instant::now();
        loop {
            let mut ask = Ask::get(self.path.clone()).header(events::BYTES_HEADER, "base64");
            if let Some(id) = &self.last_id {
                ask = ask.header("last-event-id", id.clone());
            }
            let mut reader = BufReader::new(self.api.open(&ask)?);
            // After an error, or after the end of the stream without an `end` event, the next connection continues.
            while let Ok(Some(event)) = next_event(&mut reader) {
                silent_since = Instant::now();
                if event.kind == events::END {
                    return Ok(Some(event.data));
                }
                self.show(&event)?;
                if !event.id.is_empty() {
                    self.last_id = Some(event.id);
                }
            }
            if silent_since.elapsed() >= PATIENCE {
                return Err(Failure::Unreachable("the connection was lost several times while reading the output".to_owned()));
            }
            self.api.turn();
            sleep(PAUSE);
        }
    }

    fn show(&mut self, event: &Event) -> Result<(), Failure> {
        if self.screen.is_json() {
            return Ok(());
        }
        let bytes = event.bytes.as_deref().unwrap_or(event.data.as_bytes());
        match event.kind.as_str() {
            events::STDERR if !self.is_one_stream => {
                self.printer.err(bytes);
                Ok(())
            }
            events::STDOUT | events::STDERR => self.printer.out(bytes),
            events::DROPPED => {
                note(format_args!("[chrono-flow: {} bytes of output dropped here]", event.data));
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[derive(Default, PartialEq, Debug)]
struct Event {
    kind: String,
    id: String,
    data: String,
    /// The exact output, if `data` differs from it. Older servers don't send it.
    bytes: Option<Vec<u8>>,
}

/// The next complete event (WHATWG HTML, section 9.2). None at the end of the stream.
fn next_event(reader: &mut impl BufRead) -> io::Result<Option<Event>> {
    let mut event = Event::default();
    let mut data: Option<String> = None;
    loop {
        let mut line = Vec::new();
        reader.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        if line.pop() != Some(b'\n') {
            return Ok(None);
        }
        let line = String::from_utf8_lossy(&line);
        let line = line.trim_end_matches('\r');
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match name {
            "event" => event.kind = value.to_owned(),
            "id" => event.id = value.to_owned(),
            events::BYTES => event.bytes = STANDARD.decode(value).ok(),
            "data" => match &mut data {
                None => data = Some(value.to_owned()),
                Some(data) => {
                    data.push('\n');
                    data.push_str(value);
                }
            },
            "" if line.is_empty() => {
                if let Some(data) = data.take() {
                    return Ok(Some(Event { data, ..event }));
                }
                event = Event::default();
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_read_back_and_an_incomplete_event_is_not_returned() {
        let text = "retry: 1000\n\n: nothing new\n\nid: 4\nevent: stdout\ndata: a\ndata: b\ndata: \n\nid: 9\nevent: stderr\ndata: half";
        let mut reader = text.as_bytes();
        let event = Event { kind: "stdout".into(), id: "4".into(), data: "a\nb\n".into(), bytes: None };
        assert_eq!(next_event(&mut reader).unwrap(), Some(event));
        assert_eq!(next_event(&mut reader).unwrap(), None);
    }
}
