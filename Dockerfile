# The image of everything that Quorate runs: docker build -t quorate.local/quorate:dev .
#
# `cargo xtask image` builds the binaries and selects the files, with or without Docker.
FROM rust:1.100.1-bookworm AS build
# libclang generates the bindings of RocksDB, and protoc those of the etcd client.
# BusyBox goes into the image, for the jobs on JobQueue workers.
RUN apt-get update \
 && apt-get install -y --no-install-recommends busybox-static libclang-dev libprotobuf-dev protobuf-compiler \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /quorate
COPY . .
# Tilt passes `dev`.
ARG PROFILE=release
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/target \
    CARGO_TARGET_DIR=/target cargo xtask image --profile $PROFILE --directory /image

FROM scratch
COPY --from=build /image/ /
ENV PATH=/usr/local/bin:/usr/bin:/bin
USER 65532:65532
