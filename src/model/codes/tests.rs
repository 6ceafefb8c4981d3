//! Freezes the codes of release 4, and compares all codes with their documents.

use std::collections::BTreeSet;

use super::errors::{Disclosure, ErrorCode};
use super::troubles::{Audience, TroubleCode};

#[rustfmt::skip]
const RELEASED_ERRORS: &[(u16, Disclosure, &str)] = &[
    (400, Disclosure::Rest, "malformed unknown_parameter invalid_parameter needs_tls"),
    (401, Disclosure::Rest, "token_needed invalid_token unverified"),
    (403, Disclosure::Rest, "forbidden cross_origin"),
    (404, Disclosure::Rest, "no_such_path no_such_job no_such_run no_such_worker no_such_member no_such_folder no_such_token \
        no_such_session no_such_target no_such_rule no_such_secret no_such_timer no_such_lock \
        no_such_calendar no_such_skip no_such_backfill no_such_hook no_flow no_deadline no_occurrence"),
    (405, Disclosure::Rest, "method_not_allowed"),
    (408, Disclosure::Rest, "body_timeout"),
    (409, Disclosure::Rest, "name_taken target_named secret_named has_children lock_named calendar_named too_many_timers \
        limit_reached folder_full flow_open flow_overlaps occurrence_open repaired_meanwhile \
        may_still_run worker_drained not_resumable several_times is_part done_already job_deleted \
        final_step_ran parent_not_done values_changed too_late no_schedule no_such_fire history_unknown \
        backfill_overlaps backfill_ended conflict hook_broken is_step"),
    (409, Disclosure::NoTimerDetails, "has_timers"),
    (409, Disclosure::NothingInRepair, "values_gone value_refused"),
    (412, Disclosure::Rest, "stale"),
    (413, Disclosure::Rest, "body_too_large"),
    (415, Disclosure::Rest, "unsupported_type"),
    (421, Disclosure::Rest, "unknown_host"),
    (422, Disclosure::Rest, "unknown_field read_only invalid_schedule priority_too_high no_such_parent no_such_need \
        no_such_step too_costly backfill_too_large cycle two_roots not_a_root after_final_step \
        flow_too_large name_of_deleted invalid_payload"),
    (422, Disclosure::NoParameterName, "missing_field"),
    (422, Disclosure::NothingInRepair, "invalid_value value_missing"),
    (429, Disclosure::Rest, "too_many_calls"),
    (500, Disclosure::Rest, "internal"),
    (503, Disclosure::Rest, "no_leader unavailable not_ready store_unavailable store_refused busy too_many_connections \
        too_many_followers"),
];

#[rustfmt::skip]
const RELEASED_TROUBLES: &[(Audience, &str)] = &[
    (Audience::InspectorsOfAll, "database_not_encrypted settings_unreadable settings_missing jobs_unreadable secret_readable \
        invitation_ends"),
    (Audience::TeamsOfJobs, "parent_deleted lock_missing calendar_missing backfill_stopped hook_broken step_refuses_values \
        backfill_dropped time_zones_outdated runs_unexplained target_unreached no_matching_worker \
        container_unknown"),
    (Audience::HolderOfToken, "token_ends"),
    (Audience::ViewersOfCalendar, "calendar_ends calendar_ended"),
    (Audience::UsersOfTarget, "target_failing"),
    (Audience::ManagersOfTarget { with_error: true }, "target_losing"),
    (Audience::ManagersOfTarget { with_error: false }, "target_untested"),
    (Audience::AllTeams, "starting reading_jobs no_leader controller_away too_few_voters founded_anew clock_off \
        worker_clock_off clock_was_ahead time_zones_differ no_worker worker_away worker_refused \
        worker_drained worker_blocked workers_too_old process_unkillable disk_filling \
        worker_disk_filling output_dropped database_away history_filling history_full changes_filling \
        changes_full jobs_filling on_hold workers_not_returned secrets_unreadable no_secret old_secret \
        ledger_inconsistent heartbeat_failing certificate_ends api_open"),
];

#[test]
fn released_errors_keep_their_name_status_and_disclosure() {
    for (status, disclosure, names) in RELEASED_ERRORS {
        for name in names.split(' ') {
            let code = ErrorCode::from_name(name).expect(name);
            assert_eq!((code.name(), code.status(), code.disclosure()), (name, *status, *disclosure));
        }
    }
}

#[test]
fn released_troubles_keep_their_name_and_audience() {
    for (audience, names) in RELEASED_TROUBLES {
        for name in names.split(' ') {
            let code = TroubleCode::from_name(name).expect(name);
            assert_eq!((code.name(), code.audience()), (name, *audience));
        }
    }
}

/// The cells of each row of the first table after this heading, without the head of the table.
fn table(page: &'static str, heading: &str) -> Vec<Vec<&'static str>> {
    let (_, section) = page.split_once(heading).expect(heading);
    let lines = section.lines().skip_while(|line| !line.starts_with("|---")).skip(1);
    let rows = lines.take_while(|line| line.starts_with('|'));
    rows.map(|row| row.split('|').skip(1).collect()).collect()
}

fn in_backticks(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[test]
fn the_document_has_each_error_with_its_status_and_no_other() {
    let rows = table(include_str!("../../../docs/api.md"), "\n## Errors\n");
    for name in rows.iter().flat_map(|row| in_backticks(row[1])) {
        assert!(ErrorCode::from_name(name).is_some(), "there is no error `{name}`");
    }
    for code in ErrorCode::all() {
        let status = code.status().to_string();
        let has_it = |row: &Vec<&str>| row[0].contains(&status) && in_backticks(row[1]).any(|name| name == code.name());
        assert!(rows.iter().any(has_it), "docs/api.md lacks `{}` with the status {status}", code.name());
    }
}

#[test]
fn the_document_has_each_trouble_and_no_other() {
    let rows = table(include_str!("../../../docs/monitoring.md"), "\n## Troubles\n");
    let documented: BTreeSet<&str> = rows.iter().flat_map(|row| in_backticks(row[0])).collect();
    let known: BTreeSet<&str> = TroubleCode::all().map(TroubleCode::name).collect();
    assert_eq!(documented, known);
}
