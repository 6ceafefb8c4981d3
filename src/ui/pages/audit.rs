//! The page with the audit.

use maud::{Markup, html};

use crate::model::AuditRecord;
use crate::ui::time::Clock;
use crate::ui::widgets::icon;

pub fn audit(records: &[AuditRecord], is_from_ledger: bool, clock: &Clock) -> Markup {
    html! {
        main #main {
            header.title { h1 { "Audit" } }
            p.lead { "All changes with their authors. " code { "chrono-flow audit verify" } " checks that nobody has changed or removed a record." }
            @if is_from_ledger { div.notice.skipped role="status" { (icon("skipped")) p { "The database is unreachable, so older records are missing." } } }
            table.rows {
                thead { tr { th { "When" } th { "Author" } th { "Action" } th { "Object" } th.wide { "Address" } } }
                tbody {
                    @for record in records {
                        tr {
                            td { (clock.when(record.at)) }
                            td { b { (record.actor) } }
                            td { (record.action.replace('_', " ")) " " bdi { (record.object) } }
                            td.muted { (record.changed.join(", ")) }
                            td.wide.muted { (record.address) }
                        }
                    }
                }
            }
            @if records.is_empty() { div.empty { h2 { "There are no changes yet" } } }
        }
    }
}
