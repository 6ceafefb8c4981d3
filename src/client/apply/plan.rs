//! Compares the documents with the server, and plans the necessary changes. Pure.

use std::collections::HashMap;

use serde_json::{Map, Value};

use crate::client::job_fields;
use crate::model::jobs::folder::lies_in;
use crate::model::jobs::spec::url_without_secrets;
use crate::model::notifications::target::HIDDEN;
use crate::model::{Folder, JobSpec, UnixMs};
use crate::views::fields::field;

use super::documents::{Document, Place};
use super::kinds::{Kind, World};

/// How much of a value a plan shows.
const SHOWN_CHARS_MAX: usize = 120;
const PAUSE: &str = field!(Folder, pause);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    Create,
    Change,
    Delete,
}

/// An object that is created, changed or deleted.
pub struct Step {
    pub action: Action,
    pub kind: &'static Kind,
    pub name: String,
    /// The position of its document. None if there is none, so that the object is deleted.
    pub place: Option<Place>,
    /// The fields to send.
    pub fields: Map<String, Value>,
    /// The existing object, or null.
    pub there: Value,
    /// The fields that change, with their old and new values.
    pub changes: Vec<Change>,
    pub runs_before: String,
    pub runs_after: String,
}

#[derive(Clone, PartialEq, Debug)]
pub struct Change {
    pub path: String,
    pub before: Value,
    pub after: Value,
    /// The values must not be shown.
    pub is_secret: bool,
}

/// The existing objects, by kind and name.
pub type There = HashMap<(&'static str, String), Value>;

#[derive(Default)]
pub struct Changes {
    pub steps: Vec<Step>,
    /// How many objects need no change.
    pub unchanged: usize,
    /// Documents that can't be applied, with their errors.
    pub wrong: Vec<(Place, String)>,
    /// Jobs with `at` in the past.
    pub over: Vec<String>,
    /// Folders that should be paused, but have an invalid document.
    pub unpaused: Vec<String>,
}

impl Changes {
    pub fn new(documents: &[Document], there: &There, prune: &[String], world: &World) -> Changes {
        let mut plan = Changes::default();
        let mut named: HashMap<(&str, &str), &Place> = HashMap::new();
        for document in documents {
            let kind = Kind::of(&document.fields);
            let name = match kind.name_in(&document.fields) {
                Ok(name) => name,
                Err(why) => {
                    plan.wrong.push((document.place.clone(), why));
                    continue;
                }
            };
            if let Some(first) = named.insert((kind.key, name), &document.place) {
                plan.wrong
                    .push((document.place.clone(), format!("the {} `{name}` is defined twice. Its first document: {first}", kind.noun)));
                continue;
            }
            plan.add(document, kind, name, there.get(&(kind.key, name.to_owned())).unwrap_or(&Value::Null), world);
        }
        // Sorted by name, so that the plan is always the same.
        let is_pruned = |name: &str| prune.iter().any(|folder| folder.is_empty() || lies_in(name, folder));
        let is_left = |name: &str| !named.contains_key(&(Kind::job().key, name)) && is_pruned(name);
        let mut left: Vec<_> = there.iter().filter(|((key, name), _)| *key == Kind::job().key && is_left(name)).collect();
        left.sort_by(|one, other| one.0.cmp(other.0));
        plan.steps.extend(left.into_iter().map(|((_, name), there)| Step::delete(name, there)));
        plan
    }

    fn add(&mut self, document: &Document, kind: &'static Kind, name: &str, there: &Value, world: &World) {
        let fields = kind.fields(&document.fields);
        let is_over = |fields: &Map<String, Value>| {
            let at = fields.get(field!(JobSpec, at)).and_then(Value::as_str).and_then(|at| at.parse::<UnixMs>().ok());
            kind.is_job() && there.is_null() && at.is_some_and(|at| at <= world.now)
        };
        if is_over(&fields) {
            return self.over.push(name.to_owned());
        }
        let whole = match kind.settle(name, &fields, there, world) {
            Ok(whole) => whole,
            Err(wrong) => {
                self.unpaused.extend(begins_pause(&fields, there).then(|| name.to_owned()));
                return self.wrong.push((document.place_of(&wrong.path), format!("{} `{name}`: {}", kind.noun, wrong.why)));
            }
        };
        // Completes the existing object in the same way, so that both can be compared.
        let current = there.as_object().map(|there| kind.fields(there));
        let before = current.map(|fields| kind.settle(name, &fields, there, world).unwrap_or(Value::Object(fields)));
        let is_new = before.is_none() && !kind.is_setting;
        let mut changes = match &before {
            _ if is_new => Vec::new(),
            Some(before) => differences(before, &whole, kind.schema()),
            // Settings always exist, with their defaults.
            None => {
                let defaults = kind.settle(name, &Map::new(), &Value::Null, world);
                differences(&defaults.unwrap_or_default(), &whole, kind.schema())
            }
        };
        if kind.is_job() && !world.sees_secrets {
            // A dry run with a read-only token must not report every hidden value as a change.
            changes.retain(|change| !change.is_hidden());
        }
        if changes.is_empty() && !is_new {
            self.unchanged += 1;
            return;
        }
        let runs = |whole: &Value| kind.runs(whole, there, world.now);
        let mut fields = whole.as_object().map(|whole| kind.fields(whole)).unwrap_or_default();
        job_fields::shorten(&mut fields, kind.schema());
        self.steps.push(Step {
            action: if is_new { Action::Create } else { Action::Change },
            kind,
            name: name.to_owned(),
            place: Some(document.place.clone()),
            fields,
            there: there.clone(),
            changes,
            runs_before: before.as_ref().map(runs).unwrap_or_default(),
            runs_after: runs(&whole),
        });
    }
}

/// Whether these fields pause a folder that is not paused.
pub fn begins_pause(fields: &Map<String, Value>, there: &Value) -> bool {
    fields.get(PAUSE).is_some_and(|pause| !pause.is_null()) && there[PAUSE].is_null()
}

impl Step {
    fn delete(name: &str, there: &Value) -> Step {
        Step {
            action: Action::Delete,
            kind: Kind::job(),
            name: name.to_owned(),
            place: None,
            fields: Map::new(),
            there: there.clone(),
            changes: Vec::new(),
            runs_before: String::new(),
            runs_after: String::new(),
        }
    }

    /// Steps with a lower number come first. Pauses begin before the jobs in their folders change, and end after that. Jobs are deleted
    /// after their replacements are created.
    pub fn turn(&self) -> u8 {
        match self.action {
            Action::Delete => 4,
            _ if self.changes.iter().any(|change| change.path.starts_with(PAUSE) && change.after.is_null()) => 3,
            _ => self.kind.turn,
        }
    }

    /// The lines of this step in a plan.
    pub fn lines(&self) -> Vec<String> {
        let sign = match self.action {
            Action::Create => '+',
            Action::Change => '~',
            Action::Delete => '-',
        };
        let mut lines = vec![format!("{sign} {} {}", self.kind.noun, self.name)];
        if self.action == Action::Create {
            lines.extend(Some(&self.runs_after).filter(|runs| !runs.is_empty()).map(|runs| format!("    next runs: {runs}")));
            return lines;
        }
        for change in &self.changes {
            lines.extend(change.lines());
        }
        if self.runs_before != self.runs_after {
            lines.push(format!("    next runs before the change: {}", self.runs_before));
            lines.push(format!("    next runs after the change: {}", self.runs_after));
        }
        lines
    }
}

impl Change {
    /// Whether the old value is hidden, so that the new one may be the same.
    fn is_hidden(&self) -> bool {
        let url = self.after.as_str().filter(|_| self.path == "http.url");
        self.is_secret && self.before == HIDDEN || url.is_some_and(|url| self.before == url_without_secrets(url))
    }

    fn lines(&self) -> Vec<String> {
        if self.is_secret {
            return vec![format!("    {}: {}", self.path, self.what_happens())];
        }
        let texts = self.before.as_str().zip(self.after.as_str());
        match texts.filter(|(before, after)| before.contains('\n') || after.contains('\n')) {
            None => vec![format!("    {}: {} -> {}", self.path, shown(&self.before), shown(&self.after))],
            Some((before, after)) => {
                let mut lines = vec![format!("    {}:", self.path)];
                lines.extend(changed_lines(before, after).into_iter().map(|line| format!("      {line}")));
                lines
            }
        }
    }

    fn what_happens(&self) -> &'static str {
        match (self.before.is_null(), self.after.is_null()) {
            (true, _) => "a new value (not shown)",
            (_, true) => "removed",
            _ if self.before == HIDDEN => "sent again (the stored value can't be compared)",
            _ => "another value (not shown)",
        }
    }
}

fn shown(value: &Value) -> String {
    let text = if value.is_null() { "none".to_owned() } else { value.to_string() };
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// The lines that differ, without the common beginning and end.
fn changed_lines(before: &str, after: &str) -> Vec<String> {
    let (before, after): (Vec<&str>, Vec<&str>) = (before.lines().collect(), after.lines().collect());
    let first = before.iter().zip(&after).take_while(|(one, other)| one == other).count();
    let rest = before.len().min(after.len()) - first;
    let last = before.iter().rev().zip(after.iter().rev()).take(rest).take_while(|(one, other)| one == other).count();
    let signed = |sign: char, lines: &[&str]| lines.iter().map(|line| format!("{sign} {line}")).collect::<Vec<_>>();
    [signed('-', &before[first..before.len() - last]), signed('+', &after[first..after.len() - last])].concat()
}

/// The fields that differ between two objects, including nested ones.
fn differences(before: &Value, after: &Value, schema: &Value) -> Vec<Change> {
    let mut changes = Vec::new();
    compare("", before, after, schema, false, &mut changes);
    changes
}

fn compare(path: &str, before: &Value, after: &Value, schema: &Value, is_secret: bool, changes: &mut Vec<Change>) {
    let is_secret = is_secret || schema["x-secret"] == true;
    if before == after {
        return;
    }
    // A parameter without a default has the value null, so only its name shows the change.
    let has_more = |one: &Map<_, Value>, other: &Map<_, _>| one.iter().any(|(name, value)| value.is_null() && !other.contains_key(name));
    let objects = before.as_object().zip(after.as_object());
    let Some((one, other)) = objects.filter(|(one, other)| path.is_empty() || !(has_more(one, other) || has_more(other, one))) else {
        return changes.push(Change { path: path.to_owned(), before: masked(before, schema), after: masked(after, schema), is_secret });
    };
    let names = one.keys().chain(other.keys().filter(|name| !one.contains_key(*name)));
    for name in names {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        compare(&path, &before[name], &after[name], &schema["properties"][name], is_secret, changes);
    }
}

/// Hides the secret fields of an object.
fn masked(value: &Value, schema: &Value) -> Value {
    let Value::Object(fields) = value else { return value.clone() };
    let field = |(name, value): (&String, &Value)| {
        let schema = &schema["properties"][name];
        let is_secret = schema["x-secret"] == true && schema["default"] != *value;
        (name.clone(), if is_secret { HIDDEN.into() } else { masked(value, schema) })
    };
    Value::Object(fields.iter().map(field).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::documents::Documents;
    use super::*;

    fn world() -> World {
        World { now: "2026-12-18T12:00:00Z".parse().unwrap(), time_zone: "UTC".to_owned(), sees_secrets: false }
    }

    fn plan(text: &str, there: &[Value], prune: &[&str]) -> Changes {
        let mut documents = Documents::default();
        documents.add("f", text);
        let there = there.iter().map(|thing| {
            let kind =
                if thing.get("path").is_some() { Kind::of(&json!({"folder": ""}).as_object().unwrap().clone()) } else { Kind::job() };
            ((kind.key, kind.name_of(thing).to_owned()), thing.clone())
        });
        Changes::new(&documents.read, &there.collect(), &prune.iter().map(|folder| (*folder).to_owned()).collect::<Vec<_>>(), &world())
    }

    fn lines(plan: &Changes) -> String {
        plan.steps.iter().flat_map(Step::lines).map(|line| line + "\n").collect()
    }

    #[test]
    fn a_change_names_its_fields_and_the_runs_before_and_after() {
        let there =
            json!({"id": 3, "name": "a", "schedule": "0 2 * * *", "time_zone": "UTC", "command": "x\ny\nz", "env": {"A": "1", "B": "2"}});
        let text = "name: a\nschedule: 0 3 * * *\ncommand: |-\n  x\n  w\n  z\nenv: {A: '1', B: '3', C: '4'}\n";
        let shown = "~ job a
    schedule: \"0 2 * * *\" -> \"0 3 * * *\"
    command:
      - y
      + w
    env.B: another value (not shown)
    env.C: a new value (not shown)
    next runs before the change: Sat 2026-12-19 02:00, Sun 2026-12-20 02:00, Mon 2026-12-21 02:00, Tue 2026-12-22 02:00, Wed 2026-12-23 02:00 (UTC)
    next runs after the change: Sat 2026-12-19 03:00, Sun 2026-12-20 03:00, Mon 2026-12-21 03:00, Tue 2026-12-22 03:00, Wed 2026-12-23 03:00 (UTC)
";
        assert_eq!(lines(&plan(text, std::slice::from_ref(&there), &[])), shown);
        let same =
            plan("name: a\nschedule: 0 2 * * *\ncommand: \"x\\ny\\nz\"\nenv: {B: '2', A: '1'}\nretry: {max_attempts: 1}", &[there], &[]);
        assert_eq!((lines(&same), same.unchanged), (String::new(), 1));
    }

    #[test]
    fn hidden_secrets_do_not_count_as_changes() {
        let there = json!({"id": 3, "name": "a", "time_zone": "UTC", "command": "x", "env": {"A": "***"}});
        assert_eq!(plan("{name: a, command: x, env: {A: '1'}}", &[there], &[]).unchanged, 1);
    }

    #[test]
    fn a_target_is_applied_before_its_users_and_its_secret_is_sent_again() {
        let text = "name: a\ncommand: x\n---\nnotifications: all\nnotify: {to: [ops]}\n---\ntarget: ops\nkind: slack\nurl: https://a\n";
        let new = plan(text, &[], &[]);
        assert_eq!(new.wrong, []);
        let turns: Vec<(&str, u8)> = new.steps.iter().map(|step| (step.kind.noun, step.turn())).collect();
        assert_eq!(turns, [("job", 2), ("notifications", 1), ("target", 0)]);
        let there = HashMap::from([(("target", "ops".to_owned()), json!({"name": "ops", "kind": "slack", "url": "***", "waiting": 3}))]);
        let again = |text: &str| {
            let mut documents = Documents::default();
            documents.add("f", text);
            lines(&Changes::new(&documents.read, &there, &[], &world()))
        };
        assert_eq!(
            again("{target: ops, kind: slack, url: 'https://a'}"),
            "~ target ops\n    url: sent again (the stored value can't be compared)\n"
        );
        assert_eq!(again("{target: ops, kind: slack, url: '***'}"), "", "as `export` writes it");
    }

    #[test]
    fn only_jobs_in_a_pruned_folder_are_deleted() {
        let job = |name: &str| json!({"id": 1, "name": name, "time_zone": "UTC", "command": "x"});
        let there = ["a/b", "a/c", "ab", "a", "a/d/e"].map(job);
        let text = "name: a/b\ncommand: x\n---\nname: a/c\ncommand: ''\n";
        assert_eq!(lines(&plan(text, &there, &["a"])), "- job a/d/e\n");
        assert_eq!(lines(&plan(text, &there, &[""])), "- job a\n- job a/d/e\n- job ab\n");
        assert_eq!(lines(&plan(text, &there, &[])), "");
    }

    #[test]
    fn errors_name_their_line_and_do_not_block_other_documents() {
        let text =
            "name: a\ncommand: x\nretry:\n  max_attempts: none\n---\ncommand: x\n---\nname: b\ncommand: x\n---\nname: b\ncommand: y\n";
        let plan = plan(text, &[], &[]);
        let wrong: Vec<String> = plan.wrong.iter().map(|(place, why)| format!("{place}: {why}")).collect();
        assert_eq!(wrong[0], "f:4: job `a`: `retry.max_attempts`: found the text `none`; allowed: a whole number from 1 to 100");
        assert_eq!(wrong[1], "f:6 (document 2): the field `name` is missing");
        assert_eq!(wrong[2], "f:11 (document 4): the job `b` is defined twice. Its first document: f:8 (document 3)");
        assert_eq!(lines(&plan), "+ job b\n    next runs: none, because it has no schedule\n");
    }

    #[test]
    fn a_request_that_is_added_or_removed_is_shown_without_its_headers() {
        let http = json!({"url": "https://a.example", "headers": {"Authorization": "s3cret"}});
        let (command, request) = (json!({"name": "a", "command": "x"}), json!({"name": "a", "http": http}));
        for (there, wanted) in [(&command, &request), (&request, &command)] {
            let shown = lines(&plan(&wanted.to_string(), std::slice::from_ref(there), &[]));
            assert!(shown.contains("https://a.example") && !shown.contains("s3cret"), "{shown}");
        }
    }

    #[test]
    fn a_document_with_a_wrong_name_changes_nothing_and_says_what_to_write() {
        for (text, said) in [
            ("{notifications: billing, notify: {to: [ops]}}", "allowed: `all`. For a folder, write `folder: NAME`"),
            ("{name: 2024, command: x}", "Put it in quotes"),
            ("{name: report, folder: billing, command: x}", "`name: FOLDER/NAME`"),
        ] {
            let plan = plan(text, &[], &[]);
            assert!(plan.steps.is_empty() && plan.wrong[0].1.ends_with(said), "{:?}", plan.wrong);
        }
    }

    #[test]
    fn pauses_come_first_and_end_last() {
        let there = [json!({"path": "a", "jobs": 0, "pause": {"reason": null, "until": null}})];
        let text = "folder: a\n---\nfolder: b\npause: {reason: x}\n---\nname: b/c\ncommand: x\n---\nfolder: c\n---\nfolder: d\npause: {until: 2026-01-01T00:00:00Z}\n";
        let plan = plan(text, &there, &[]);
        let turns: Vec<(&str, u8)> = plan.steps.iter().map(|step| (step.name.as_str(), step.turn())).collect();
        assert_eq!((turns.as_slice(), plan.unchanged), (&[("a", 3), ("b", 1), ("b/c", 2)][..], 2));
    }

    #[test]
    fn a_one_time_job_in_the_past_is_not_created_again() {
        let plan = plan("{name: a, command: x, at: 2026-12-01T00:00:00Z}", &[], &[]);
        assert_eq!((plan.over, plan.wrong.len(), plan.steps.len()), (vec!["a".to_owned()], 0, 0));
    }
}
