//! Tests of the format. `tests/standalone/backup.rs` restores a frozen file with the real program.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;

use chrono_flow_model::UnixMs;
use chrono_flow_model::tables::{Batch, Cell, OUTPUT, TABLES};

use super::format::{Head, Part, Reader, Writer};
use super::frames::{BackupError, Chain, MAGIC};

fn head() -> Head {
    Head {
        version: "0.1.0".into(),
        git_commit: None,
        created_at: UnixMs(1_000),
        has_output: true,
        secret: vec![0, 255],
        unfinished: Vec::new(),
    }
}

/// One piece for each frame.
fn write(batches: &[Batch]) -> Vec<Vec<u8>> {
    let (mut writer, first) = Writer::begin(&head());
    let rows = batches.iter().map(|batch| writer.rows(batch.clone())).collect();
    [vec![first], rows, vec![writer.end(None)]].concat()
}

fn read(bytes: &[u8]) -> Result<Vec<Batch>, BackupError> {
    let mut reader = Reader::open(bytes)?;
    assert!(reader.head == head());
    std::iter::from_fn(|| reader.next().transpose()).collect()
}

fn with_part(part: &Part) -> Vec<u8> {
    let (mut writer, first) = Writer::begin(&head());
    [first, writer.part(part), writer.end(None)].concat()
}

fn with_row(table: &str, columns: &[&str], row: &[Cell]) -> Vec<u8> {
    with_part(&Part::Rows { table, columns: columns.to_vec(), rows: vec![row.to_vec()] })
}

fn frozen() -> Vec<u8> {
    let text = "6368726f6e6f2d666c6f77206261636b7570000d0a6e00000091ffffff7b22666f726d6174223a312c2268656164223a7b2276657273696f6e223a22\
                302e312e30222c22637265617465645f6174223a22313937302d30312d30315430303a30303a30315a222c226861735f6f7574707574223a74727565\
                2c22736563726574223a5b302c3235355d7d7d95a9d79e1772174872c74e64030c25ac35a9dabe669fbf336a47c6456beef14432000000cdffffff00\
                0a72756e5f6f7574707574030672756e5f6964066f666673657405706172747302030302010201d7040202c3a4030000006c9e7a52b7825b628ba65f\
                c8e1a97db45d0e1e721443e1bf0f3ee2f8ab14f39601000000feffffff017489d65e189677119b5dba2c51a0e3d51b449342ef2b6ce42f2ccebb6684\
                ee37";
    hex::decode(text).unwrap()
}

#[test]
fn the_bytes_of_format_1_never_change() {
    let rows = vec![vec![Cell::Bytes(vec![1, 2]), Cell::Integer(-300), Cell::Text("ä".into())], vec![Cell::Null; 3]];
    let batches = [Batch { table: &OUTPUT, rows }];
    assert_eq!(hex::encode(write(&batches).concat()), hex::encode(frozen()));
    assert_eq!(read(&frozen()).unwrap(), batches);
}

#[test]
fn every_cut_and_every_flipped_bit_is_refused_with_its_cause() {
    let whole = frozen();
    for at in 0..whole.len() {
        assert!(matches!(read(&whole[..at]), Err(BackupError::CutOff(bytes)) if bytes == at as u64), "{at}");
        for bit in 0..8 {
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << bit;
            match read(&flipped) {
                Err(BackupError::Foreign(_)) if at < MAGIC.len() => {}
                Err(BackupError::Damaged(after)) if after <= at as u64 => {}
                other => panic!("bit {bit} of byte {at}: {other:?}"),
            }
        }
    }
}

#[test]
fn columns_are_found_by_name_and_those_that_an_older_version_lacks_are_null() {
    let older = with_row("run_output", &["offset", "run_id"], &[Cell::Integer(7), Cell::Bytes(vec![1])]);
    assert_eq!(read(&older).unwrap()[0].rows, [[Cell::Bytes(vec![1]), Cell::Integer(7), Cell::Null]]);
}

#[test]
fn a_file_that_is_not_understood_whole_is_refused() {
    let cases = [
        ([MAGIC, &Chain::default().frame(br#"{"format":2,"head":[]}"#)].concat(), "newer version of chrono-flow, with the format 2"),
        (with_row("moons", &["id"], &[Cell::Null]), "the table `moons`"),
        (with_row("due", &["moon"], &[Cell::Null]), "the column `due.moon`"),
        (with_row("due", &["up_to", "up_to"], &[Cell::Null, Cell::Null]), "damaged"),
        (with_row("due", &["up_to"], &[]), "damaged"),
        (with_part(&Part::Failed("the disk is gone")), "the server could not finish it: the disk is gone"),
        (b"PGDMP\x01".to_vec(), "pg_restore"),
    ];
    for (bytes, cause) in cases {
        let said = read(&bytes).unwrap_err().to_string();
        assert!(said.contains(cause), "{said}");
    }
}

fn batches() -> impl Strategy<Value = Vec<Batch>> {
    let batch = (0..TABLES.len()).prop_flat_map(|at| {
        let text = vec(any::<char>(), 0..5).prop_map(|text| Cell::Text(String::from_iter(text)));
        let cell = prop_oneof![Just(Cell::Null), any::<i64>().prop_map(Cell::Integer), text, vec(any::<u8>(), 0..9).prop_map(Cell::Bytes)];
        vec(vec(cell, TABLES[at].columns().count()), 0..3).prop_map(move |rows| Batch { table: &TABLES[at], rows })
    });
    vec(batch, 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn rows_read_back_unless_a_frame_is_lost_repeated_or_moved(batches in batches(), place: Index) {
        let frames = write(&batches);
        prop_assert_eq!(read(&frames.concat()).unwrap(), batches);
        let (at, mut lost, mut repeated, mut moved) = (place.index(frames.len()), frames.clone(), frames.clone(), frames.clone());
        repeated.insert(at, lost.remove(at));
        moved.swap(at, (at + 1) % frames.len());
        prop_assert!([lost, repeated, moved].iter().all(|frames| read(&frames.concat()).is_err()));
    }

    #[test]
    fn a_changed_frame_with_a_right_checksum_gives_whole_rows_or_an_error(batches in batches(), place: Index, byte: u8) {
        let mut frames = write(&batches);
        frames[0].drain(..MAGIC.len());
        let mut contents: Vec<Vec<u8>> = frames.iter().map(|frame| frame[8..frame.len() - 32].to_vec()).collect();
        *place.get_mut(&mut contents[1]) = byte;
        let mut chain = Chain::default();
        let framed: Vec<u8> = contents.iter().flat_map(|content| chain.frame(content)).collect();
        for Batch { table, rows } in read(&[MAGIC, &framed].concat()).unwrap_or_default() {
            prop_assert!(rows.iter().all(|row| row.len() == table.columns().count()));
        }
    }
}
