//! The files of `calendar import`.

use chrono_flow_documents::calendars::holidays::{self, Choices};
use chrono_flow_model::UnixMs;

pub fn run(bytes: &[u8]) {
    let Ok((text, _)) = holidays::decode(bytes, None) else { return };
    let choices = Choices {
        now: UnixMs(1_790_000_000_000),
        only: Vec::new(),
        except: Vec::new(),
        groups: Vec::new(),
        except_groups: Vec::new(),
        date_column: None,
        name_column: None,
        sort: None,
        takes_windows: true,
        from: None,
        valid_until: None,
        date_order: None,
        time_zone: None,
    };
    match holidays::read(&text, &choices) {
        Ok(found) => assert!(found.notes().all(|note| !note.is_empty())),
        Err((line, why)) => assert!((1..=text.split(['\n', '\r']).count() + 1).contains(&line), "line {line}: {why}"),
    }
}
