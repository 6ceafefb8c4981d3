//! Entry points for the fuzz targets: readers of the files of `apply` and `import`.

use serde_json::Value;

use chrono_flow_model::UnixMs;
use chrono_flow_model::input::encoding;
use chrono_flow_model::input::tree::{Documents, frame, write};
use chrono_flow_model::text::is_deceptive;

use super::import::{Import, Importer, Output, Source, Syntax, convert};
use super::kinds::{Kind, World};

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
        let again = read_back(&frame::around(&write::yaml(&document.fields), None));
        assert!(again.broken.is_empty() && matches!(again.read.as_slice(), [only] if only.fields == document.fields));
    }
}

/// Imports a file. `choice` selects the importer and the format. `apply` must find each job in the output, and each failure.
pub fn import(choice: u8, bytes: &[u8], now: UnixMs) {
    let Ok(text) = encoding::document(bytes) else { return };
    use Importer::{Cronicle, Crontab, Dkron, Kubernetes, KubernetesPods, Systemd};
    let importer = [Crontab(Some(false)), Crontab(Some(true)), Systemd, Kubernetes, Dkron, Cronicle][usize::from(choice % 6)];
    if importer == Kubernetes {
        import_by(KubernetesPods, choice, text.clone(), now);
    }
    import_by(importer, choice, text, now);
}

fn import_by(importer: Importer, choice: u8, text: encoding::Text, now: UnixMs) {
    let (mut import, source) = (Import::default(), Source { path: "f".to_owned(), full_path: Default::default(), text });
    importer.read(vec![source], &mut (), "Europe/Berlin", &mut import);
    let Output { text, count, locks, failed, .. } =
        convert(import, None, if choice / 6 % 2 == 1 { Syntax::Json } else { Syntax::Yaml }, now);
    let documents = read_back(&text);
    assert_eq!((documents.read.len(), documents.broken.is_empty()), (count + locks, failed.is_empty() && count > 0), "{text}");
}

fn read_back(text: &str) -> Documents {
    assert!(!text.contains(|c| c != '\n' && is_deceptive(c)), "{text:?}");
    let mut documents = Documents::default();
    documents.add("output", text);
    documents
}
