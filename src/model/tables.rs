//! The rows of the record, in a form that is the same for both databases. A backup carries them.
//!
//! Rows are copied, not understood, so one that this version can't read arrives too. Only what a database derives for itself stays behind:
//! its partitions, and the positions of the lanes, which the next ledger resets (PROTOCOL A5).

use serde::{Deserialize, Serialize};

/// A batch is sent as soon as it has this many rows.
pub const BATCH_ROWS_MAX: usize = 2_000;

#[derive(PartialEq, Eq, Debug)]
pub struct Table {
    pub name: &'static str,
    /// Separated by spaces. Older backups give NULL for a column that is added later.
    columns: &'static str,
}

pub const META: Table = Table { name: "meta", columns: "cluster_id newest_job ledger run_count deleted_up_to" };
pub const DUE: Table = Table { name: "due", columns: "up_to" };
pub const SETTINGS: Table = Table { name: "settings", columns: "id kind name sealed" };
/// No backup has it. The restore writes its row, and the engine deletes it.
pub const RESTORED: Table = Table { name: "restored", columns: "backup_at is_on_hold" };
pub const JOBS: Table = Table {
    name: "jobs",
    columns: "id revision created_at updated_at effective_from author ledger ledger_index name is_enabled labels spec",
};
pub const REVISIONS: Table = Table {
    name: "job_revisions",
    columns: "job_id revision created_at updated_at effective_from replaced_at author spec ledger ledger_index",
};
pub const TIMERS: Table = Table { name: "timers", columns: "number job_id due_at trigger key owner parameters ledger ledger_index" };
pub const AUDIT: Table = Table { name: "audit", columns: "ledger number record run_id folder at_ms" };
pub const SET_ASIDE: Table = Table { name: "set_aside", columns: "what error content" };
pub const RUNS: Table = Table {
    name: "runs",
    columns: "id job_id job_name job_revision trigger retry_of scheduled_at attempt state reason worker_id started_at finished_at \
              exit_code signal error output_bytes output_truncated output_missing skipped_from skipped_count ledger ledger_index \
              decided_at staged_at parameters cpu_ms memory_peak_bytes flow flow_id part moved_from backfill_id key",
};
pub const OUTPUT: Table = Table { name: "run_output", columns: "run_id offset parts" };

/// `tests/cluster/carried.rs` fails if a database has a table or a column that is missing here.
pub const TABLES: &[Table] = &[
    META,
    DUE,
    SETTINGS,
    JOBS,
    REVISIONS,
    TIMERS,
    AUDIT,
    SET_ASIDE,
    Table { name: "fates", columns: "scope step due succeeded failed timed_out cancelled skipped lost recovered" },
    Table { name: "unexplained", columns: "due_at job_id job_name" },
    Table { name: "durations", columns: "job_id usual_ms" },
    Table { name: "failures", columns: "job_id state scheduled_at" },
    Table { name: "last_successes", columns: "job_id due_at ledger ledger_index" },
    RUNS,
    OUTPUT,
];

impl Table {
    pub fn columns(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.columns.split(' ')
    }

    /// The position of a column in each row.
    pub fn at(&self, column: &str) -> usize {
        self.columns().position(|known| known == column).expect("the program names only columns of the table")
    }

    /// Whether the schema creates its only row.
    pub fn is_single(&self) -> bool {
        [META, DUE].contains(self)
    }

    /// The columns as a list for SQL.
    pub fn listed(&self) -> String {
        self.columns().map(|column| format!("\"{column}\"")).collect::<Vec<_>>().join(", ")
    }

    pub fn select(&self) -> String {
        // The database numbers these rows, and deletes the oldest.
        let order = if *self == SET_ASIDE { " ORDER BY id" } else { "" };
        format!("SELECT {} FROM {}{order}", self.listed(), self.name)
    }

    /// Writes one row, whose values are the parameters.
    pub fn put(&self) -> String {
        let numbered = || self.columns().zip(1..);
        if self.is_single() {
            let pairs: Vec<String> = numbered().map(|(column, number)| format!("\"{column}\" = ${number}")).collect();
            return format!("UPDATE {} SET {}", self.name, pairs.join(", "));
        }
        let values: Vec<String> = numbered().map(|(_, number)| format!("${number}")).collect();
        format!("INSERT INTO {} ({}) VALUES ({})", self.name, self.listed(), values.join(", "))
    }
}

/// A value as SQLite has it: a boolean is 0 or 1, and a UUID is 16 bytes. Backups contain the numbers of the variants.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Cell {
    Null,
    Integer(i64),
    Text(String),
    Bytes(#[serde(with = "serde_bytes")] Vec<u8>),
}

impl Cell {
    pub fn integer(&self) -> Option<i64> {
        if let Cell::Integer(number) = self { Some(*number) } else { None }
    }

    /// Empty for NULL and for a number.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Cell::Null | Cell::Integer(_) => &[],
            Cell::Text(text) => text.as_bytes(),
            Cell::Bytes(bytes) => bytes,
        }
    }
}

/// Rows of one table. Each has a cell for every column.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Batch {
    pub table: &'static Table,
    pub rows: Vec<Vec<Cell>>,
}
