#!/bin/sh
# Installs or upgrades Chrono-Flow @VERSION@: downloads the program for this processor, and checks its sum. Needs no root.

set -eu

version=@VERSION@
downloads='@DOWNLOADS@'

usage() {
  echo "usage: install.sh [--to FOLDER] [--from URL]"
  echo "  --to FOLDER   the folder for the program. Default: ~/.local/bin, or /usr/local/bin for root"
  echo "  --from URL    the address of the folder with the files of release $version, such as that of a mirror"
}

fail() {
  echo "error: $*" >&2
  exit 1
}

read_options() {
  folder=
  while [ "$#" -gt 0 ]; do
    case $1 in
      --to)
        [ -n "${2:-}" ] || fail "--to needs a folder"
        folder=$2 && shift
        ;;
      --from)
        [ -n "${2:-}" ] || fail "--from needs a URL"
        downloads=$2 && shift
        ;;
      -h | --help) usage && exit ;;
      *) echo "error: unknown option $1" >&2 && usage >&2 && exit 2 ;;
    esac
    shift
  done
  [ -n "$downloads" ] || fail "this script was made without an address. Name the folder with the files of the release: --from URL"
  case $folder in
    '') if [ "$(id -u)" = 0 ]; then folder=/usr/local/bin; else folder=$HOME/.local/bin; fi ;;
    /*) ;;
    \~/*) folder=$HOME/${folder#??} ;;
    *) folder=$PWD/$folder ;;
  esac
}

choose_archive() {
  [ "$(uname -s)" = Linux ] || fail "the downloads are for Linux, not for $(uname -s). cargo can build the client for macOS"
  case $(uname -m) in
    x86_64 | amd64) processor=x86_64 ;;
    aarch64 | arm64) processor=aarch64 ;;
    *) fail "the downloads are for x86-64 and arm64, not for $(uname -m)" ;;
  esac
  archive=chrono-flow-$version-$processor-linux
}

download() {
  url=${downloads%/}/$1
  if command -v curl >/dev/null; then
    curl --fail --silent --show-error --location --retry 3 --output "$work/$1" "$url" || fail "can't download $url"
  elif command -v wget >/dev/null; then
    wget -q -O "$work/$1" "$url" || fail "can't download $url"
  else
    fail "this script needs curl or wget"
  fi
}

check_sum() {
  expected=$(grep " $1\$" "$work/SHA256SUMS" | cut -d ' ' -f 1)
  [ -n "$expected" ] || fail "SHA256SUMS does not list $1. Nothing was changed"
  found=$(sha256sum <"$work/$1") || fail "this script needs sha256sum"
  [ "${found%% *}" = "$expected" ] || fail "$1 is damaged: its sum differs from that in SHA256SUMS. Nothing was changed"
}

main() {
  read_options "$@"
  choose_archive

  # In the same folder, a rename replaces the program in one step, also while it runs. And /tmp may forbid programs.
  if ! mkdir -p "$folder" || ! work=$(mktemp -d "$folder/.chrono-flow.XXXXXX"); then
    fail "can't write to $folder. Name another folder: --to FOLDER"
  fi
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM

  echo "Downloading $archive.tar.gz"
  download SHA256SUMS
  download "$archive.tar.gz"
  check_sum "$archive.tar.gz"
  tar -xzOf "$work/$archive.tar.gz" "$archive/chrono-flow" >"$work/chrono-flow"
  chmod 755 "$work/chrono-flow"
  if ! said=$("$work/chrono-flow" --version 2>&1); then
    fail "the program does not start here. It needs glibc 2.17 or later, which Alpine lacks. Nothing was changed: $said"
  fi

  program=$folder/chrono-flow
  previous=$("$program" --version 2>/dev/null) || previous=
  mv -fT "$work/chrono-flow" "$program"
  if [ -n "$previous" ]; then
    echo "Replaced $previous by $version in $folder. A server that is running keeps its version until you restart it."
    echo "If you have installed the service, upgrade it too: sudo \"$program\" service install"
  else
    echo "Installed chrono-flow $version in $folder. To start a server: \"$program\""
  fi
  if [ "$(command -v chrono-flow || true)" != "$program" ]; then
    echo "To call it by its name, add this to your shell's profile: export PATH=\"$folder:\$PATH\""
  fi
}

# This comes last, so that a download that breaks off runs nothing.
main "$@"
