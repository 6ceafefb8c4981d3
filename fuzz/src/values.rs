//! The file in which a command leaves its values.

use chrono_flow_agent::fuzz::{are_valid_values, read_values};

const SECRET: &str = "hunter2";

pub fn run(bytes: &[u8]) {
    match read_values(bytes, &[SECRET.into()]) {
        Err(why) => assert!(!why.contains(SECRET), "{why}"),
        Ok(values) => {
            assert!(are_valid_values(&values), "the leader accepts what a worker has read");
            let text: String = values.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
            assert!(!text.contains(SECRET));
            // The last line end may be one byte too many.
            assert!(text.len() > 4096 || read_values(text.as_bytes(), &[]) == Ok(values), "{text:?}");
        }
    }
}
