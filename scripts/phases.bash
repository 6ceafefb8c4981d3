# shellcheck shell=bash
# The phases of scripts/test and .ci/run, and the report at their end. Both source this file in the root of the repository.

# The phases find the program in target/.
export CARGO_TARGET_DIR=$PWD/target PATH=$PWD/target/tools/bin:$PATH
# Otherwise each start of a Python tool would compile all its modules again.
unset PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX=$PWD/target/pycache

logs=target/test-logs

fail() { echo "error: $*" >&2 && exit 1; }

# ---- Running and reporting

# Starts a command in a process group of its own, so that the end of the script also stops the processes that the command has started.
groups=()
start_in_background() {
  set -m
  "$@" </dev/null &
  groups+=("-$!")
  set +m
}

stop_background() { kill -- "${groups[@]}" 2>/dev/null || true; }

# Arranges the report for the end of the script, also after a failure. If .ci/run has called this script, the report is left to that.
begin_run() {
  if [ -n "${CHRONO_FLOW_HAS_REPORT:-}" ]; then
    trap stop_background EXIT
    return
  fi
  export CHRONO_FLOW_HAS_REPORT=1
  rm -rf "$logs"
  mkdir -p "$logs"
  trap 'status=$?; stop_background; scripts/report "$logs" "$SECONDS" "$status"' EXIT
}

# Runs a command, and notes its time for the report.
phase() {
  local name=$1
  printf '\n== %s\n' "$name"
  echo "$(date +%s) $name" >>"$logs/phases"
  "${@:2}"
}

# ---- Lints and tools

# Runs a command, and shows its output only if it fails.
quietly() {
  local output=$logs/${1##*/}
  "$@" >"$output" 2>&1 || { cat "$output" && return 1; }
}

check_docker() { docker info >/dev/null || fail "the tests of compose.yaml need a Docker Engine that is running"; }

prepare_base_images() {
  # Any program will do: Docker installs the packages of the image now, and keeps that layer for the real one.
  tests/compose/base-images && tests/compose/image /bin/true >/dev/null
}

# Installs the tools of all later phases while clippy runs. The base images take minutes, so they are left to the background, and
# check_packaging waits for them. The arguments are those of scripts/lint.
lint_and_install() {
  [ "$(id -u)" = 0 ] || fail "these tests need root: they mount disks, cut networks and change users. Use a virtual machine"
  { cargo fmt --version && cargo clippy --version; } >/dev/null || fail "run: rustup component add rustfmt clippy"
  start_in_background quietly scripts/install-test-tools
  local installing=$!
  cargo fmt --all --check
  cargo clippy --quiet --locked --all-targets -- -D warnings
  wait "$installing"
  check_docker
  start_in_background quietly prepare_base_images
  preparing_images=$!
  scripts/lint "$@"
}

# ---- The simulation and the system tests

nextest=(cargo nextest run --locked --color never --show-progress none)

build_image() {
  if [ "${CHRONO_FLOW_COMPILE_IMAGE:-}" = 1 ]; then tests/compose/image; else tests/compose/image target/debug/chrono-flow; fi
}

check_packaging() {
  CHRONO_FLOW_BINARY=$PWD/target/debug/chrono-flow packaging/check
  wait "$preparing_images"
  build_image
}

# The simulation only computes, and the system tests mostly wait. So it gets the time that they leave.
start_simulation() {
  start_in_background nice -n 19 "${nextest[@]}" --test sim --test protocol --profile background --run-ignored all \
    >"$logs/simulation.log" 2>&1
  simulating=$!
}

finish_simulation() {
  local status=0
  wait "$simulating" || status=$?
  grep -vE '^ *PASS ' "$logs/simulation.log"
  return "$status"
}

# Runs the ignored tests that match a filter of nextest.
run_system_tests() {
  "${nextest[@]}" --profile ci --run-ignored only -E "($1) & not binary(sim)" 2>&1 | tee "$logs/system.log" | grep --line-buffered -vE '^ *PASS '
}

# Runs the simulation, packaging/check, and the system tests that match a filter. It needs lint_and_install first.
run_beyond_quick_tests() {
  local status=0
  phase "build all tests" cargo test --quiet --locked --no-run
  start_simulation
  phase "packaging and the image, beside the simulation" check_packaging
  phase "system tests, beside the simulation" run_system_tests "$1" || status=$?
  phase "the rest of the simulation" finish_simulation || status=$?
  return "$status"
}
