//! `chrono-flow service …`. `packaging/systemd/boot` installs the service for real.

use crate::shell::Shell;

#[test]
fn a_dry_run_prints_the_unit_and_installs_nothing() {
    let unit = Shell::at("http://127.0.0.1:1").ok(&["service", "install", "--dry-run"]);
    assert_eq!(unit, include_str!("../../packaging/systemd/chrono-flow.service"));
}
