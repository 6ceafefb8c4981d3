//! Generates a Python client from `/openapi.json` as docs/api.md says, and uses it. `generated.py` has the checks.

use std::fs;

use crate::examples::{bash, blocks, example};
use crate::server::Place;

pub const PYTHON_TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/python/bin");

#[test]
#[ignore = "needs the Python tools"]
fn a_generated_client_is_complete_and_handles_jobs_runs_and_timers() {
    let place = Place::new();
    let server = place.start_with(&["--default-time-zone", "Asia/Tokyo"], &[]);
    let with_address = |text: String| text.replace("localhost:8080", server.address());
    fs::write(place.path("example.py"), with_address(blocks("docs/api.md", "python").concat())).unwrap();
    fs::write(place.path("generated.py"), include_str!("generated.py")).unwrap();
    let script = format!(
        r#"export PATH="{PYTHON_TOOLS}:$PATH" CHRONO_FLOW_SERVER=http://localhost:8080
        {} --fail-on-warning >&2
        token=$(chrono-flow token create application --role admin)
        python generated.py $CHRONO_FLOW_SERVER $token
        CHRONO_FLOW_TOKEN=$token python example.py"#,
        example("docs/api.md", "openapi-python-client").trim()
    );
    assert_eq!(bash(place.as_ref(), &with_address(script)), "cart-1 waiting\n");
}
