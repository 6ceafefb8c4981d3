//! Entry points for the fuzz targets: readers of the files of `apply` and `import`.

use serde_json::Value;

use crate::client::apply::{Documents, Kind, World};
use crate::model::UnixMs;
use crate::model::input::encoding;
use crate::model::input::tree::{frame, write};
use crate::model::text::is_deceptive;

use super::carried::{Import, Source};
use super::output::{Output, convert};
use super::records::{cronicle, dkron, kubernetes};
use super::{crontab, systemd};

/// Reads a file as `apply` does. Each of its documents must be exported so that it reads back unchanged.
pub fn read_documents(bytes: &[u8], now: UnixMs) {
    let Ok(text) = encoding::document(bytes) else { return };
    let mut documents = Documents::default();
    documents.add("f", &text);
    assert!(!documents.read.is_empty() || !documents.broken.is_empty(), "a file yields a document or an error");
    let world = World { now, time_zone: "UTC".to_owned(), sees_secrets: true };
    for document in &documents.read {
        let kind = Kind::of(&document.fields);
        let settled = kind.name_in(&document.fields).map(|name| kind.settle(&name, &kind.fields(&document.fields), &Value::Null, &world));
        if let Ok(Err(wrong)) = settled {
            assert!((1..=text.lines().count() + 1).contains(&document.place_of(&wrong.path).line));
        }
        let again = read_back(&frame::around(&write::yaml(&document.fields), false));
        assert!(again.broken.is_empty() && matches!(again.read.as_slice(), [only] if only.fields == document.fields));
    }
}

/// Imports a file. `choice` selects the importer and the format. `apply` must find each job in the output, and each failure.
pub fn import(choice: u8, bytes: &[u8], now: UnixMs) {
    let Ok(text) = encoding::document(bytes) else { return };
    let (mut import, path, zone) = (Import::default(), "f", "Europe/Berlin");
    match choice % 6 {
        kind @ (0 | 1) => {
            let source = Source { path: path.to_owned(), full_path: Default::default(), text };
            crontab::read(&source, Some(kind == 1), zone, &mut import);
        }
        2 => systemd::read(&[Source { path: path.to_owned(), full_path: Default::default(), text }], &mut (), zone, &mut import),
        3 => kubernetes::read(path, &text, zone, &mut import),
        4 => dkron::read(path, &text, zone, &mut import),
        _ => cronicle::read(path, &text, zone, &mut import),
    }
    let Output { text, count, failed, .. } = convert(import, None, choice / 6 % 2 == 1, now);
    let documents = read_back(&text);
    assert_eq!((documents.read.len(), documents.broken.is_empty()), (count, failed.is_empty() && count > 0), "{text}");
}

fn read_back(text: &str) -> Documents {
    assert!(!text.contains(|c| c != '\n' && is_deceptive(c)), "{text:?}");
    let mut documents = Documents::default();
    documents.add("output", text);
    documents
}
