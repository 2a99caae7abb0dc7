# Container image of Cairn. From the top of the checkout:
#
#     docker build -f deploy/container/Dockerfile -t cairn .
#
# To get the binary and its debug symbols as files instead, add `--target binary --output DIRECTORY`.

# Debian image in which the server is compiled, and whose package sources provide its libraries and tools.
ARG DEBIAN=debian:bookworm-slim

FROM ${DEBIAN} AS build
WORKDIR /src
COPY . .
# The setup script installs the compilers, and the version of Rust that rust-toolchain.toml names.
RUN .ci/setup package \
    && make build CI=true CARGO_PROFILE_RELEASE_DEBUG=line-tables-only \
    && deploy/package/prepare target/release/cairn /release

# `make image` replaces this stage with a directory (--build-context binary=DIRECTORY), so that the stage
# above does not run.
FROM scratch AS binary
COPY --from=build /release/ /

FROM ${DEBIAN} AS assemble
# Architecture of the binary, amd64 or arm64. The default is that of this stage.
ARG ARCHITECTURE=
COPY --from=binary /cairn /usr/bin/
COPY --from=binary /LICENSE /THIRD-PARTY-NOTICES /usr/share/doc/cairn/
COPY --from=binary /manual/ /usr/share/doc/cairn/manual/
COPY --from=binary /book/ /usr/share/doc/cairn/html/
COPY deploy/container/awslocal deploy/container/mc /stand-ins/
COPY deploy/container/assemble /assemble
RUN /assemble /image ${ARCHITECTURE}

FROM scratch
COPY --from=assemble /image/ /
LABEL org.opencontainers.image.title="Cairn" \
      org.opencontainers.image.description="S3-compatible object store" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    CAIRN_DEV_CONTAINER=true
# There is no USER: root can write to a mounted directory whoever owns it. Any other user id works too.
VOLUME /data
EXPOSE 9000 9001
# The interval is short because dependent containers wait for the first check.
HEALTHCHECK --interval=2s --timeout=5s --start-period=60s --retries=5 CMD ["/usr/bin/cairn", "healthcheck"]
ENTRYPOINT ["/usr/bin/cairn"]
CMD ["dev"]
