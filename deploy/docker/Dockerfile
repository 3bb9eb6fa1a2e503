# The image for a router and its tools: the Debian package `jetway` on debian:bookworm-slim, running as its own user.
#
# This builds the package inside the image, so the host can run any Linux:
#   docker build -f deploy/docker/Dockerfile -t jetway .
# If you have already built `jetway`, use prebuilt.Dockerfile in this folder.
#
# The container needs no capabilities and no writable file system:
#   docker run --read-only --cap-drop ALL --security-opt no-new-privileges --tmpfs /run/jetway:uid=10001 \
#              -v "$PWD/deployment.yml:/etc/jetway/deployment.yml:ro" -e JETWAY_MACHINE=machine-a jetway

FROM debian:bookworm-slim AS runtime
ARG LIBRARIES="libc-ares2 libedit2 libsqlite3-0 libssl3 libutf8proc2 libuv1"
RUN dpkg --status $LIBRARIES >/dev/null 2>&1 \
 || { apt-get update && apt-get install -y --no-install-recommends $LIBRARIES && rm -rf /var/lib/apt/lists/*; }
RUN groupadd --gid 10001 jetway \
 && useradd --uid 10001 --gid jetway --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin jetway \
 && install -d -o jetway -g jetway -m 0755 /run/jetway \
 && install -d -o jetway -g jetway -m 0700 /var/lib/jetway \
 && install -d /etc/jetway
# The router puts its sockets into /run/jetway, and the tools look for them there.
ENV XDG_RUNTIME_DIR=/run
# It keeps its secret and its state here, also if the container is read-only.
ENV STATE_DIRECTORY=/var/lib/jetway
VOLUME /var/lib/jetway
USER jetway
HEALTHCHECK --interval=5s --timeout=3s --start-period=5s --retries=2 CMD ["jetway", "status"]
ENTRYPOINT ["jetway"]
CMD ["run"]

FROM debian:bookworm-slim AS build
WORKDIR /src/jetway
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY scripts/setup scripts/toolchain scripts/
RUN scripts/setup --package && scripts/setup --only ca-certificates && scripts/toolchain --install
COPY . .
# For `jetway --version`: --build-arg JETWAY_COMMIT=$(git rev-parse --short HEAD)
ARG JETWAY_COMMIT
RUN scripts/package /src

FROM runtime
USER root
COPY --from=build /src/jetway_*.deb /tmp/
RUN apt-get update \
 && apt-get install -y --no-install-recommends systemd-standalone-sysusers /tmp/jetway_*.deb \
 && rm -rf /tmp/*.deb /var/lib/apt/lists/*
USER jetway
