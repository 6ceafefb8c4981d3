# One image for every role: docker build -t chrono-flow .
#
# It compiles the program as `cargo install` does. scripts/release makes its image from the last stage alone, with a faster program.

FROM rust:1.100-bookworm AS manifests
WORKDIR /build
COPY Cargo.toml Cargo.lock ./
COPY dev dev
COPY src src
# The workspace without its code. It changes only when a dependency does.
RUN find src -type f ! -name Cargo.toml -delete && find src -type d -empty -delete \
 && for crate in src src/*/; do touch "$crate/lib.rs"; done \
 && echo 'fn main() {}' | tee src/main.rs > src/build.rs

FROM rust:1.100-bookworm AS build
ARG LTO=off
ARG OPT_LEVEL=s
ENV CARGO_PROFILE_RELEASE_LTO=$LTO CARGO_PROFILE_RELEASE_OPT_LEVEL=$OPT_LEVEL
WORKDIR /build

# Build the dependencies first, so that Docker rebuilds them only when they change.
COPY --from=manifests /build ./
RUN cargo build --release --locked --package chrono-flow

COPY sql sql
COPY packaging/systemd/chrono-flow.service packaging/systemd/
COPY src src
# The build does not get .git. To show the commit: --build-arg CHRONO_FLOW_COMMIT=$(git rev-parse HEAD)
ARG CHRONO_FLOW_COMMIT=
# The sources may have older timestamps than the layer above. Without `touch`, cargo would not rebuild them.
RUN touch src/*.rs src/*/lib.rs \
 && cargo build --release --locked --package chrono-flow \
 && strip -o /chrono-flow target/release/chrono-flow

FROM debian:bookworm-slim
# Packages that commands often need. tini runs as the first process and reaps zombies.
# A new volume gets the owner of the directory on which it is mounted. compose.yaml mounts two in /compose. That of releases 3
# and 4 mounts /var/lib/chrono-flow-invitation.
RUN apt-get update -q \
 && apt-get install -qy --no-install-recommends ca-certificates curl tini tzdata \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/cache/debconf/*-old /var/log/apt /var/log/dpkg.log \
      /var/lib/dpkg/*-old /usr/bin/tini-static /usr/share/doc/*/changelog* \
 && groupadd --system --gid 10001 chrono-flow \
 && useradd --system --uid 10001 --gid 10001 --home-dir /var/lib/chrono-flow --shell /usr/sbin/nologin chrono-flow \
 && install -d -o chrono-flow -g chrono-flow -m 750 /var/lib/chrono-flow /var/lib/chrono-flow-invitation \
      /compose/secrets /compose/invitation
COPY LICENSE-* /usr/share/doc/chrono-flow/
COPY --from=build /chrono-flow /usr/local/bin/chrono-flow
USER chrono-flow
WORKDIR /var/lib/chrono-flow
ENV CHRONO_FLOW_DATA_DIR=/var/lib/chrono-flow
# 8080: the API. 12000: controllers listen for controllers and workers. Workers need no port.
EXPOSE 8080 12000
# On SIGTERM, a controller transfers leadership. A worker lets its commands run for --drain-s (10 s), and then stops them. Set the stop
# timeout to --drain-s plus one minute.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["chrono-flow", "healthcheck"]
ENTRYPOINT ["/usr/bin/tini", "--", "chrono-flow"]
LABEL org.opencontainers.image.title="Chrono-Flow" \
      org.opencontainers.image.description="Cron for many machines that keeps its word when machines die" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0"
