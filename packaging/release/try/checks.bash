# shellcheck shell=bash
# Functions for the scripts that try a release. The script in the virtual machine uses them, too.

passed() { echo "ok: $*"; }

# Repeats a command until it succeeds. The patience is for an emulated machine.
eventually() {
  local until=$((SECONDS + 180)) output
  until output=$("$@" 2>&1); do
    if [ "$SECONDS" -ge "$until" ]; then echo "error: '$*' still fails: $output" >&2 && exit 1; fi
    sleep 0.3
  done
}

# Succeeds if a command succeeds, and prints a text.
prints() {
  local text=$1 output
  output=$("${@:2}" 2>&1) || { echo "'${*:2}' has failed: $output" >&2 && return 1; }
  [[ $output == *"$text"* ]] || { echo "'${*:2}' does not print '$text', but: $output" >&2 && return 1; }
}

# Succeeds if a command fails, and prints a text.
refuses() {
  local text=$1 output
  if output=$("${@:2}" 2>&1); then echo "'${*:2}' has succeeded: $output" >&2 && return 1; fi
  prints "$text" echo "$output"
}

free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
