//! The standard metrics of a process, under the names that all libraries of Prometheus give them.

use std::fs;
use std::sync::OnceLock;

use prometheus::{Counter, Gauge, Registry};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use chrono_flow_model::time::{MILLISECOND_US, ms_to_secs_f64};
use chrono_flow_platform::os::clock;

/// Leaves out what the system does not tell.
pub fn register(registry: &Registry) -> prometheus::Result<()> {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The numbers are those of proc_pid_stat(5). Field 2 is the name of the program, in brackets.
    let field = |number: usize| stat.rsplit_once(')')?.1.split_whitespace().nth(number - 3)?.parse::<f64>().ok();
    let seconds = |number| field(number).map(|ticks| ticks / clock_ticks_per_second() as f64);
    if let (Some(user), Some(system)) = (seconds(14), seconds(15)) {
        let counter = Counter::new("process_cpu_seconds_total", "The processor time of this process.")?;
        counter.inc_by(user + system);
        registry.register(Box::new(counter))?;
    }
    // One of them is the list itself.
    let open_files = fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as f64 - 1.0);
    let gauges = [
        ("process_threads", "The threads of this process.", field(20)),
        ("process_start_time_seconds", "The start of this process, in Unix time.", seconds(22).map(start_time)),
        ("process_virtual_memory_bytes", "The address space of this process.", field(23)),
        ("process_resident_memory_bytes", "The resident memory of this process.", field(24).map(|pages| pages * page_size() as f64)),
        ("process_open_fds", "The open files of this process.", open_files),
        ("process_max_fds", "The limit of its open files.", getrlimit(Resource::Nofile).current.map(|limit| limit as f64)),
    ];
    for (name, help, value) in gauges {
        let Some(value) = value else { continue };
        let gauge = Gauge::new(name, help)?;
        gauge.set(value);
        registry.register(Box::new(gauge))?;
    }
    Ok(())
}

/// It is calculated once, because alerts take each change for a restart. The systemd unit hides the time of the boot in `/proc/stat`.
fn start_time(since_boot_s: f64) -> f64 {
    static START: OnceLock<f64> = OnceLock::new();
    let boot = clock::wall_now() - clock::boottime_us() / MILLISECOND_US;
    *START.get_or_init(|| (ms_to_secs_f64(boot.0) + since_boot_s).floor())
}
