//! Tests of reading and writing documents.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Map, Value, json};

use crate::input::encoding::{self, Text};
use crate::text::is_deceptive;
use crate::text::visible_json;

use super::node::Budget;
use super::*;

/// Texts that YAML could take for something else.
#[rustfmt::skip]
const ODD: &[&str] = &[
    "", " ", "yes", "no", "null", "~", "1", "1e3", "0x1F", "012", "1_000", ".inf", "2026-12-18", "2026-12-18T12:00:00Z", "a: b",
    "a #b", "- a", "[", "{", "*a", "&a", "!a", "%a", "@a", "`a", "'", "\"", "\\", "---", "...", "a\n", "a\n\n", "\na", " a\n  b\n",
    "a\n---\nb", "a\t", "\ta", "a \nb", "a\rb", "a\r\nb\r\n", "\u{85}", "\u{2028}", "\u{feff}a", "\u{7f}", "\u{1b}[0m", "<<", "=",
    "true", "a  \n\n  b", "# a", "? a", "\u{202e}a", "a\n\u{e0041}", "True", "1.10", "# Chrono-Flow documents: end",
    "a\nb # Chrono-Flow documents: start\n",
];

fn read(text: &str) -> Documents {
    let mut documents = Documents::default();
    documents.add("f", text);
    documents
}

fn values(documents: &Documents) -> Value {
    documents.read.iter().map(|document| Value::Object(document.fields.clone())).collect()
}

fn errors(documents: &Documents) -> Vec<String> {
    documents.broken.iter().map(|(place, why)| format!("{place}: {why}")).collect()
}

#[track_caller]
fn one(text: &str) -> Value {
    let documents = read(text);
    assert_eq!((errors(&documents), documents.read.len()), (Vec::new(), 1), "{text}");
    values(&documents)[0].take()
}

#[test]
fn a_file_has_many_documents_and_a_broken_one_leaves_the_others() {
    let text = "# first\nname: a\ncommand: |\n  x\n---\nname: b\n bad: [\n--- # third\n{\"name\": \"c\"}\n...\n%YAML 1.2\n---\n\
                [{\"name\": \"d\"},\n{\"name\": 1, \"name\": 2},\n{\"name\": \"e\"}] # c\n{\"name\": \"f\"}\n{\"name\"\n---\n  # nothing\n\
                --- {name: g}\n---\n- name: !x h\n- name: i\n- 7";
    let documents = read(text);
    let names: Vec<String> =
        documents.read.iter().map(|one| format!("{}:{}:{}", one.fields["name"], one.place.line, one.place.number)).collect();
    assert_eq!(names.join(" ").replace('"', ""), "a:2:1 c:9:3 d:13:4 e:15:6 f:16:7 g:20:9 i:23:11");
    assert_eq!(documents.broken.iter().map(|(place, _)| place.line).collect::<Vec<_>>(), [7, 14, 18, 22, 24]);
}

#[test]
fn the_line_of_a_field_is_found() {
    let yaml = "---\nenv:\n  command: x\n  a.b: y\nitems:\n- 1\n-\n  spec: 3\ncommand: z\n";
    let json = "\n{\"env\": {\n\"command\": 1,\n\"a.b\": 1},\n\"items\": [\n1, {\n\n\"spec\": 1}],\n\"command\": 1}";
    for text in [yaml, json] {
        let paths = ["command", "env.command", "env.a.b", "items[0]", "items[1].spec", "none", "items.none", "items[9]", ""];
        assert_eq!(paths.map(|path| read(text).read[0].place_of(path).line), [9, 3, 4, 6, 8, 2, 5, 5, 2], "{text}");
    }
}

#[test]
fn scalars_and_keys_stay_as_typed() {
    for typed in ["1.10", "1e3", "-0", "1E+2", "18446744073709551616", "1e999"] {
        assert_eq!(one(&format!("{{\"a\": {typed}}}")), json!({"a": typed}));
    }
    for typed in ["1.10", "0755", "1e3", "0x1F", "True", "+1", "18446744073709551616", "yes", ".5", "1_000", "1:30", "2026-12-18"] {
        assert_eq!(one(&format!("{typed}: {typed}")), json!({typed: typed}));
    }
    assert_eq!(one("{1: 1, true: [-2, 0.5, true, ~, '1'], null: }"), json!({"1": 1, "true": [-2, 0.5, true, null, "1"], "null": null}));
    let tagged = one("!!map {a: !!str 1, b: !!int '2', c: !!seq [!!bool True, !!null ~, !!float 0.5], d: !!binary aGk=, e: !!str }");
    assert_eq!(tagged, json!({"a": "1", "b": 2, "c": [true, null, 0.5], "d": "hi", "e": ""}));
}

#[test]
fn own_fields_and_earlier_merges_win() {
    let documents = read("- &a {x: 1, y: 1}\n- &b {y: 2, z: &c 2, '<<': 3}\n- {x: 3, <<: [*a, *b], w: *c}\n- <<: *b\n  <<: *a\n");
    let expected = [json!({"x": 3, "y": 1, "z": 2, "w": 2, "<<": 3}), json!({"x": 1, "y": 2, "z": 2, "<<": 3})];
    assert_eq!(values(&documents).as_array().unwrap()[2..], expected);
    assert_eq!(documents.warnings, []);
    assert_eq!(read(&format!("- &a {{x: 1}}\n{}", "- {<<: *a, y: 2}\n".repeat(1_000))).read.len(), 1_001);
}

#[test]
fn a_mistake_gets_its_line_and_advice_but_no_value() {
    for (line, advice) in [
        ("command: ! grep -q s3cret f", "put the value in quotes"),
        ("PW: !secret s3cret", "{secret: NAME}"),
        ("PW: !s3cret", "as a tag"),
        ("PW: !!int s3cret", "as a tag"),
        ("PW: !!set {s3cret}", "as a tag"),
        ("schedule: */5 * * * *", "Put the value in quotes"),
        ("schedule: * * * * *", "Put the value in quotes"),
        ("PW: *s3cret", "Put the value in quotes"),
        ("schedule: @daily", "`@` at the start of a value"),
        ("PW: %s3cret", "`%` at the start of a value"),
        ("command: [ -f s3cret ] && x", "`[` at the start of a value"),
        ("command: &>/dev/null s3cret", "as an anchor"),
        ("command: &s3cret x", "as an anchor"),
        ("command: & s3cret", "`&` at the start of a value"),
        ("PW: &s3cret", "as an anchor"),
        ("command: echo a: s3cret", "Put the whole value in quotes"),
        ("command: \"$A\" s3cret", "after its closing quote"),
        ("command: \"s3cret\\d\"", "use single quotes"),
        ("command: 's3cret", "a quote is not closed"),
        ("command: {{ s3cret }}", "put it in quotes"),
        ("\tcommand: s3cret", "tab"),
        ("command:s3cret", "the blank after the colon"),
        ("# c\rcommand: s3cret", "carriage return"),
        ("name: s3cret", "the key `name` occurs twice. Remove one, or separate two documents by a line with `---`"),
        ("env: {1: a, '1': s3cret}", "the key `1` occurs twice"),
        ("env: {<<: s3cret}", "`<<` merges objects"),
        ("env: &a {b: *a}", "stands for itself"),
    ] {
        let documents = read(&format!("name: a\nuser: 's3cret'\n{line}\n"));
        let said = errors(&documents).join("\n");
        assert!(documents.read.is_empty() && said.starts_with("f:3: ") && said.contains(advice), "{line}\n{said}");
        assert!(!said.contains("s3cret"), "{said}");
    }
    for (text, said) in [
        ("{\"a\": 1,\n \"b\": \"\" \"c\"}", "f:2: it is not valid JSON: column 10: expected `,` or `}`"),
        ("[{\"a\": 1},\n{\"a\": \"b", "f:2: it is not valid JSON: column 9: it is cut off"),
        ("{a: 1,\n b: */5}", "f:2: it is not valid YAML: YAML reads `*`"),
        ("  a: 1\nb: 2", "f:2: "),
        ("PW=s3cret", "f:1: found text; a document must be"),
        ("", "f: it contains no documents"),
        ("# a\n---\n[]", "f: it contains no documents"),
    ] {
        let documents = read(text);
        assert!(documents.read.is_empty() && errors(&documents)[0].starts_with(said), "{text}\n{:?}", errors(&documents));
    }
}

#[test]
fn a_value_that_loses_a_part_gets_a_warning() {
    for (line, count) in [("echo \"issue #5\"", 1), ("sed 's/ #.*//' f", 1), ("&x y", 1), ("echo \"a\" # \"b\"", 0), ("don't # ever", 0)] {
        let documents = read(&format!("a: 1\nb: {line}\n"));
        assert_eq!(documents.warnings.iter().map(|(place, _)| place.line).collect::<Vec<_>>(), vec![2; count], "{line}");
        assert_eq!(documents.read.len(), 1);
    }
}

#[test]
fn latin_1_is_read_only_where_it_is_harmless() {
    let read = |bytes: &[u8]| {
        let mut documents = Documents::default();
        documents.add("f", &encoding::document(bytes).unwrap());
        documents
    };
    let good = read(b"# \xfc\na: \"\\u00fc\" # \xfc\ndescription: |\n  \xfc\n---\n{\"a\": \"\\u00fc\", \"description\": \"\xfc\"}");
    assert_eq!(values(&good), json!([{"a": "ü", "description": "ü\n"}, {"a": "ü", "description": "ü"}]));
    for bad in [&b"a: |\n  \xc3\xbc\n  \xfc\n"[..], b"a: 1\nenv:\n  description: \xfc", b"a: 1\n\n\xfc: 1", b"{\n\n\"a\": \"\xfc\"}"] {
        assert_eq!(errors(&read(bad)), [format!("f:3: {}", Text::GUESSED)]);
    }
}

#[test]
fn limits_are_named() {
    let level = |n: usize| format!("a{}: &a{0} [{}]\n", n + 1, format!("*a{n}, ").repeat(9));
    let (open, close) = ("[".repeat(100), "]".repeat(100));
    for (text, limit) in [
        (format!("a0: &a0 x\n{}", (0..20).map(level).collect::<String>()), "more than 50000 values"),
        ("[".repeat(100_000), "more than 128 levels"),
        (format!("a: {}", "[".repeat(100_000)), "more than 128 levels"),
        ("- ".repeat(100_000), "more than 128 levels"),
        (format!("a: &a {open}{close}\nb: {open}*a{close}"), "more than 128 levels"),
        ("---\n1\n".repeat(2_000), "more than 1000 documents are not valid"),
    ] {
        let said = errors(&read(&text));
        assert!(said[0].contains(limit) && said.len() <= 1_001, "{}", said[0]);
    }
    let mut budget = Budget::of(20);
    let text = Text::from("- &a [1, 2, 3]\n- [*a, *a, *a]");
    assert!(yaml::documents(&text, &text, 1, &mut budget, &mut Vec::new()).unwrap_err().why.contains("more than 20 values"));
}

#[test]
fn output_that_is_cut_off_anywhere_is_noticed_and_its_last_document_is_not_read() {
    let (whole, jobs) =
        (frame::around("a: rm -r /tmp/a\n---\nb: rm -r /tmp/b\n", None), json!([{"a": "rm -r /tmp/a"}, {"b": "rm -r /tmp/b"}]));
    for length in 0..whole.trim_end().len() {
        let cut = read(&whole[..length]);
        assert!(!cut.broken.is_empty() && jobs.as_array().unwrap().starts_with(values(&cut).as_array().unwrap()), "{length}");
        assert!(length <= frame::START.len() || !read(&format!("{}{whole}", &whole[..length])).broken.is_empty(), "{length}");
    }
    let joined = read(&format!("{whole}{whole}---\nc: 1\n"));
    assert_eq!((joined.read.len(), errors(&joined)), (5, Vec::new()));
    for failed in [frame::around("a: 1\n", Some(frame::FAILED)), format!("[{{\"a\": 1}}, {{\"{}\": \"\"}}]", frame::FAILED_KEY)] {
        assert!(values(&read(&failed)) == json!([{"a": 1}]) && errors(&read(&failed))[0].contains("the import that wrote this has failed"));
    }
}

#[track_caller]
fn assert_reads_back(document: &Map<String, Value>) {
    let whole = Value::Object(document.clone());
    for text in [write::yaml(document), visible_json(&format!("{whole:#}\n")).into_owned()] {
        assert!(!text.contains(|c| c != '\n' && is_deceptive(c)), "{text:?}");
        let documents = read(&frame::around(&format!("a: 1\n---\n{text}---\n{text}"), None));
        assert_eq!((values(&documents), errors(&documents)), (json!([{"a": 1}, whole, whole]), Vec::new()), "{text}");
    }
}

#[test]
fn any_text_is_written_so_that_it_reads_back_unchanged() {
    for odd in ODD.iter().copied().chain(["word ".repeat(300).as_str()]) {
        assert_reads_back(json!({"name": "a", "env": {odd: odd}, "exec": [odd, "b"], "command": odd}).as_object().unwrap());
    }
    let text = write::yaml(json!({"name": "a\u{202e}", "command": "x\ny\n"}).as_object().unwrap());
    assert!(text.starts_with("name: \"a\\u202") && text.ends_with("\"\ncommand: |\n  x\n  y\n"), "{text}");
}

fn any_value() -> impl Strategy<Value = Value> {
    let text = || prop_oneof![prop::sample::select(ODD).prop_map(str::to_owned), "[ -~\n\té\u{202e}\u{85}😀]{0,12}"];
    let scalar = prop_oneof![text().prop_map(Value::from), any::<i64>().prop_map(Value::from), any::<Option<bool>>().prop_map(Value::from)];
    scalar.prop_recursive(3, 12, 4, move |inner| {
        let object = prop::collection::vec((text(), inner.clone()), 0..4).prop_map(Value::from_iter);
        prop_oneof![prop::collection::vec(inner, 0..4).prop_map(Value::from), object]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn any_document_reads_back_unchanged(value in any_value()) {
        assert_reads_back(&Map::from_iter([("a".to_owned(), value)]));
    }

    /// The value may be refused, or get a warning. `|` and `>` begin a block.
    #[test]
    fn a_command_without_quotes_is_never_changed_in_silence(command in "[a0!&*@%|>.+-][a01!&*@%:. '\"-]{0,8}[a1]") {
        let documents = read(&format!("command: {command}\n"));
        if let ([document], []) = (documents.read.as_slice(), documents.warnings.as_slice()) {
            let value = document.fields["command"].as_str().map_or_else(|| document.fields["command"].to_string(), str::to_owned);
            prop_assert!(value == command || command.starts_with(['|', '>']), "{}", value);
        }
    }

    #[test]
    fn json_is_valid_as_for_serde_json(value in any_value(), at in any::<prop::sample::Index>(), other in "[],:{}\"\\\\0eu. -]?") {
        let mut chars: Vec<String> = value.to_string().chars().map(String::from).collect();
        prop_assert_eq!(body(&Text::from(chars.concat().as_str())), Ok(value));
        *at.get_mut(&mut chars) = other;
        let text = chars.concat();
        let (ours, theirs) = (body(&Text::from(text.as_str())), serde_json::from_str::<Value>(&text));
        let has_key_twice = ours.as_ref().is_err_and(|flaw| flaw.why.contains("twice"));
        let has_huge_number = theirs.as_ref().is_err_and(|error| error.to_string().contains("range"));
        prop_assert!(ours.is_ok() == theirs.is_ok() || has_key_twice || has_huge_number, "{}", text);
    }
}
