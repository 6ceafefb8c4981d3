//! The promises of the mask.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::finder::PIECE_BYTES_MAX;
use super::*;

fn secrets(texts: &[&str]) -> Arc<Secrets> {
    Secrets::of(texts.iter().map(|text| (*text).to_owned()).collect())
}

fn mask(texts: &[&str]) -> Mask {
    Mask::resume(secrets(texts), MaskState::default()).unwrap()
}

fn in_pieces(mut mask: Mask, output: &[u8], size: usize) -> String {
    let mut shown: Vec<u8> = output.chunks(size).flat_map(|piece| mask.push(Stream::Stdout, piece)).collect();
    shown.extend(mask.finish(Stream::Stdout));
    String::from_utf8_lossy(&shown).into_owned()
}

#[track_caller]
fn assert_shown(secret: &str, output: &str, expected: &str) {
    for size in [1, 2, 7, output.len()] {
        assert_eq!(in_pieces(mask(&[secret]), output.as_bytes(), size), expected, "in pieces of {size}");
    }
}

#[test]
fn a_secret_is_masked_however_its_output_is_cut() {
    let text = "a hunter2 b hunter22 hunt hunter2hunter2 hunte";
    for size in 1..=text.len() {
        assert_eq!(in_pieces(mask(&["hunter2", "hunter22"]), text.as_bytes(), size), "a *** b *** hunt ****** hunte", "pieces of {size}");
    }
}

#[test]
fn the_end_of_a_secret_is_masked_after_a_gap() {
    for (cut, size) in (0..7).flat_map(|cut| (1..9).map(move |size| (cut, size))) {
        let mut mask = Mask::resume(secrets(&["hunter2"]), MaskState::AFTER_GAP).unwrap();
        let shown: Vec<u8> = b"hunter2 er2 hunter2"[cut..].chunks(size).flat_map(|piece| mask.push(Stream::Stdout, piece)).collect();
        assert_eq!(shown, b"*** er2 ***");
    }
    let long = String::from_iter((0..100).map(|number| format!("{number}/")));
    for rest in (0..long.len()).map(|cut| &long[cut..]).flat_map(|rest| [rest.to_owned(), rest.replace('/', "%2F")]) {
        let mask = Mask::resume(secrets(&[&long]), MaskState::AFTER_GAP).unwrap();
        assert_eq!(in_pieces(mask, format!("{rest} end").as_bytes(), 5), "*** end");
    }
}

#[test]
fn streams_are_masked_separately_and_other_text_is_not_delayed() {
    let mut mask = mask(&["secret"]);
    assert_eq!(mask.push(Stream::Stdout, b"x sec"), b"x ");
    assert_eq!(mask.push(Stream::Stderr, b"ret y"), b"ret y");
    assert_eq!(mask.push(Stream::Stdout, b"ret"), b"***");
    assert!(mask.holds_nothing());
}

#[test]
fn a_secret_is_masked_with_and_without_its_blanks() {
    assert_shown(" open  sesame ", "[ open  sesame ][open  sesame][open sesame]", "[***][***][***]");
}

#[test]
fn each_line_of_a_key_is_masked_by_itself() {
    let mut mask = mask(&["-----BEGIN-----\nabcdefghijk\nxyz"]);
    assert_eq!(mask.push(Stream::Stdout, b"abcdefghijk\nxyz\n"), b"***\nxyz\n");
}

#[test]
fn secrets_that_overlap_become_one_mask() {
    assert_eq!(in_pieces(mask(&["abcdef", "defghi"]), b"abcdefghi abcdefgh", 1), "*** ***gh");
}

#[test]
fn the_longest_secret_holds_back_only_a_piece() {
    let mut mask = mask(&[&"a".repeat(64 * 1024)]);
    let mut shown = Vec::new();
    for size in [1, 100, 1, 70_000, 1] {
        shown.extend(mask.push(Stream::Stdout, &vec![b'a'; size]));
        assert!(mask.state().held[0].len() < PIECE_BYTES_MAX);
    }
    shown.extend(mask.push(Stream::Stdout, b"!"));
    assert_eq!(shown, b"***!");
}

#[test]
fn json_and_percent_forms_are_masked() {
    for form in [
        r#"k3/9+Q =\"ü<😀~\\"#,
        r#"k3\/9+Q =\"\u00fc<\ud83d\ude00~\\"#,
        r#"k3/9+Q =\"ü\u003c😀~\\"#,
        r"k3/9\u002BQ =\u0022\u00FC\u003C\uD83D\uDE00~\\",
        "k3/9%2BQ%20%3D%22%C3%BC%3C%F0%9F%98%80~%5C",
        "k3%2F9%2BQ+%3D%22%C3%BC%3C%F0%9F%98%80~%5C",
        "k3%2f9%2bQ+%3d%22%c3%bc%3c%f0%9f%98%80%7e%5c",
        "k3/9+Q%20=%22%C3%BC%3C%F0%9F%98%80~%5C",
    ] {
        assert_shown("k3/9+Q =\"ü<😀~\\", &format!(r"5% \\{form}&"), r"5% \\***&");
    }
}

#[test]
fn the_echo_of_dash_is_masked() {
    assert_shown(r"Xk9\tR7\\pQ2!mZ", "is Xk9\tR7\\pQ2!mZ\n", "is ***\n");
    assert_shown(r"a\0101\102\q\", r"aAB\q\.", "***.");
    assert_shown(r"long-enough\cut", "long-enough", "***");
}

#[test]
fn the_quotes_of_bash_without_a_locale_and_the_bytes_of_python_are_masked() {
    for form in [r"p\303\244ss w!rd", r"p\xc3\xa4ss w!rd", r"päss\ w\!rd"] {
        assert_shown("päss w!rd", &format!("$'{form}'"), "$'***'");
    }
}

#[test]
fn the_credential_in_a_connection_string_is_masked() {
    for secret in [
        "jdbc:postgresql://a-long-host-name/shop?user=app&password=correct%2Fhorse&ssl=true",
        "host=a-long-host-name user=app password=correct/horse",
        "Server=a-long-host-name;Password=correct/horse;",
        "//a-long-host-name/:_authToken=correct/horse",
        "declare -x API_KEY=\"correct/horse\"",
    ] {
        assert_shown(secret, "a-long-host-name correct/horse", "a-long-host-name ***");
    }
}

#[test]
fn the_credentials_inside_of_a_secret_are_masked() {
    assert_shown("postgres://app:p%40ss-word@db:5432/shop", "app p@ss-word p%40ss-word db", "app *** *** db");
    assert_shown("redis://:pa/ss@cache", "pa/ss cache", "*** cache");
    assert_shown("https://host:8080/path@here", "8080/path", "8080/path");

    let json = r#"{"project": "a-long-project-id", "token_uri": "https://a.example", "key": "eleven-char", "deep": [{"Api-Keys":
        ["twelve-chars"], "private_key": "-----BEGIN-----\nfirst/line\n", "db": "mysql:\/\/u:horse@h", "more": "{\"pass\": 123456789012}"}]}"#;
    assert_shown(json, "twelve-chars, first/line, horse, 123456789012", "***, ***, ***, ***");
    let public = "a-long-project-id https://a.example eleven-char";
    assert_shown(json, public, public);

    let lines = "# it's a comment\r\nHOST=a-long-host-name\r\nexport DB_PASSWORD='it'\\''s a password'\nTOKEN=\"quoted \\\"value\\\"\" # a\n\
        aws_secret = with-a-comment # b\nKEY=\"first-line\nsecond-line\"\nCONFIG={\"auth\": \"inside-of-json\"}\nPASS=\"never-closed-quote";
    let output = "a-long-host-name,it's a password,quoted \"value\",with-a-comment,first-line,inside-of-json,\"never-closed-quote";
    assert_shown(lines, output, "a-long-host-name,***,***,***,***,***,***");
}

#[test]
fn only_the_forms_of_release_4_fail_the_values_of_a_run() {
    let secrets = ["db://app:horse-battery@db".to_owned(), "A=1\nKEY=it's-a-long/value".to_owned()];
    for value in ["horse-battery", "it's-a-long/value", "db%3A%2F%2Fapp%3Ahorse-battery%40db", "1"] {
        assert_eq!(read_values(format!("A={value}\n").as_bytes(), &secrets), Ok([("A".into(), value.into())].into()));
    }
    for line in ["B=(db://app:horse-battery@db)", "KEY=it's-a-long/value", r"B=KEY=it'\''s-a-long/value"] {
        assert!(read_values(format!("A=1\n{line}").as_bytes(), &secrets).unwrap_err().starts_with("line 2 contains a secret"));
    }
}

#[test]
fn runs_with_the_same_large_secrets_share_a_finder() {
    let large = "shared".repeat(1000);
    let first = Arc::downgrade(&secrets(&[&large, "b"]));
    assert!(Arc::ptr_eq(&secrets(&["b", &large]), &first.upgrade().unwrap()));
    assert_eq!(secrets(&[&large]).texts(), [large]);
}

#[test]
fn a_handover_has_the_list_of_release_4_unless_that_is_too_large() {
    assert_eq!(secrets(&["it's", "a$"]).to_hand_over(), [r#"it'"'"'s"#, r"it'\''s", "it's", r"a\$", "a$"].map(str::as_bytes));
    let quotes = "'".repeat(200_000);
    assert_eq!(secrets(&[&quotes]).to_hand_over(), [quotes.as_bytes()]);
}

/// Tries each secret at each place.
fn masked_slowly(secrets: &[String], output: &str) -> String {
    let (mut shown, mut covered) = (String::new(), 0);
    for at in 0..output.len() {
        let length = secrets.iter().filter(|secret| output[at..].starts_with(*secret)).map(String::len).max();
        if at >= covered {
            shown.push_str(if length.is_some() { "***" } else { &output[at..=at] });
        }
        covered = covered.max(at + length.unwrap_or(0));
    }
    shown
}

fn encodings(text: &str) -> [String; 4] {
    let json = serde_json::to_string(text).unwrap();
    [
        text.to_owned(),
        json[1..json.len() - 1].replace('/', r"\/"),
        text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect(),
        url::form_urlencoded::byte_serialize(text.as_bytes()).collect(),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn the_mask_agrees_with_a_slow_search(
        texts in prop_oneof![vec("[ab]{1,6}", 1..4), vec("[ab]{5,12}", 1..6), vec("[ab]{14,40}", 1..4)],
        words in vec((0..8_usize, 0..4_usize, "[abc]{0,20}"), 0..12),
        size in 1..200_usize,
    ) {
        let word = |(index, cut, noise): &(usize, usize, String)| {
            let text = &texts[index % texts.len()];
            format!("{}{noise}", &text[..text.len().saturating_sub(cut / 2)])
        };
        let output = String::from_iter(words.iter().map(word));
        let mask = Mask::resume(Secrets::of(texts.clone()), MaskState::default()).unwrap();
        prop_assert_eq!(in_pieces(mask, output.as_bytes(), size), masked_slowly(&texts, &output));
    }

    #[test]
    fn each_encoding_of_any_secret_is_masked(secret in r#"K[a-f0-9 +/%\\"'=ü😀\n]{0,150}Z"#, size in 1..100_usize) {
        for form in encodings(&secret) {
            prop_assert_eq!(in_pieces(mask(&[&secret]), format!("<{form}>").as_bytes(), size), "<***>");
        }
    }

    #[test]
    fn escapes_give_the_same_result_however_they_are_cut(secret in r"[a\\%'n]{1,5}", output in r"(a|\\|%|%61|'|'\\''|n|\\u0061){0,40}") {
        let whole = in_pieces(mask(&[&secret]), output.as_bytes(), 1000);
        for size in 1..4 {
            prop_assert_eq!(&in_pieces(mask(&[&secret]), output.as_bytes(), size), &whole);
        }
    }

    #[test]
    fn a_handover_shows_no_byte_of_a_secret(secret in "[ab/]{1,200}", cut in 0..600_usize) {
        for form in encodings(&secret) {
            let output = format!("<{form}>");
            let (before, after) = output.as_bytes().split_at(cut % output.len());
            let mut first = mask(&[&secret]);
            let shown = String::from_utf8(first.push(Stream::Stdout, before)).unwrap();
            let next = Mask::resume(Secrets::handed(&first.secrets().unwrap().to_hand_over()), first.state()).unwrap();
            prop_assert_eq!((shown + &in_pieces(next, after, 3)).replace('*', ""), "<>");
        }
    }

    #[test]
    fn any_text_can_be_searched_for_parts(text in r#"(KEY|export |=|"|'|\\|\n|://|:|@|/|%|\{|\}| #|ü|twelve-chars){0,30}"#) {
        prop_assert!(parts::credentials_in(&text).iter().all(|part| !part.is_empty()));
    }
}
