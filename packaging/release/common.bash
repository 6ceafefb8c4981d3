# shellcheck shell=bash
# Names and functions for the scripts of a release. Each sources this file in the root of the repository.

version=$(sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q}' Cargo.toml)
name=chrono-flow-$version
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC PATH=$PWD/target/tools/bin:$PATH:/usr/sbin:/sbin
umask 022

# A temporary folder for the script.
work=$(mktemp -d)
remove_work() { rm -rf --one-file-system "$work"; }
trap remove_work EXIT

fail() { echo "error: $*" >&2 && exit 1; }
say() { printf '== %s\n' "$*"; }

# Runs a command, and shows its output only if it fails.
quietly() { "$@" >"$work/output" 2>&1 || { tail -n 50 "$work/output" >&2 && return 1; }; }

# Prints the processor of a program, as `uname -m` names it.
processor_of() {
  case $(readelf --file-header "$1") in
    *X86-64*) echo x86_64 ;;
    *AArch64*) echo aarch64 ;;
    *) fail "$1 is not a program for x86-64 or arm64" ;;
  esac
}

# Prints the name that Debian and Docker have for a processor.
architecture_of() {
  case $1 in
    x86_64) echo amd64 ;;
    aarch64) echo arm64 ;;
    *) fail "there is no release for the processor $1" ;;
  esac
}

# Prints the oldest glibc with which a program runs.
glibc_of() { readelf --wide --version-info "$1" | grep -o 'GLIBC_[0-9.]*' | sort -Vu | tail -n 1 | cut -d_ -f2; }

# Prints the libraries that a program needs.
libraries_of() { readelf --dynamic "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'; }

# Prints the name of the file with the image for a processor.
image_file() { echo "$name-$1-image.tar.gz"; }

# Packs a folder of $work into a file. Timestamps, owners and the order of files are fixed, so that the bytes are reproducible.
archive() {
  local folder=$1 file=$2
  tar -C "$work" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --format=gnu -c "$folder" | gzip -9n >"$file"
}
