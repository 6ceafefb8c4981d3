//! Reads the time zone data of the system, to warn if it is newer than the bundled data. It never decides a fire.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use chrono_flow_driver::EngineHandle;
use chrono_flow_model::schedule::ZoneDataVersion;

const DIR_DEFAULT: &str = "/usr/share/zoneinfo";
/// The first line of these files has the version.
const VERSION_FILES: [&str; 2] = ["tzdata.zi", "+VERSION"];
const VERSION_BYTES_MAX: u64 = 64;
const ZONE_BYTES_MAX: u64 = 1 << 20;
/// How often to read the version.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// While the version stays the same, the next comparison of all jobs waits this many times as long as the last one took, up to a limit.
const REST: u32 = 200;
const REST_MAX: Duration = Duration::from_secs(600);

/// Updates the engine regularly.
pub async fn watch(engine: EngineHandle) {
    // The C library reads the same variable.
    let dir = std::env::var_os("TZDIR").filter(|dir| !dir.is_empty()).map_or_else(|| DIR_DEFAULT.into(), PathBuf::from);
    // The version of the last comparison, and the time of the next one.
    let mut compared = (None, Instant::now());
    loop {
        let (engine, dir) = (engine.clone(), dir.clone());
        let look = move || {
            let (version, began) = (version_in(&dir), Instant::now());
            if version == compared.0 && began < compared.1 {
                return compared;
            }
            engine.compare_time_zones(version, |zone| read(&dir.join(zone), ZONE_BYTES_MAX));
            (version, began + (began.elapsed() * REST).min(REST_MAX))
        };
        compared = tokio::task::spawn_blocking(look).await.unwrap_or(compared);
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn version_in(dir: &Path) -> Option<ZoneDataVersion> {
    VERSION_FILES.iter().find_map(|name| ZoneDataVersion::read(&String::from_utf8_lossy(&read(&dir.join(name), VERSION_BYTES_MAX)?)))
}

fn read(path: &Path, bytes_max: u64) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(bytes_max).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}
