# The small image for `jetway agent`: the static file, its licences and a CA bundle. It has no shell.
#   scripts/package --static
#   docker build -f deploy/docker/agent.Dockerfile -t jetway-agent build/packages
ARG BASE=debian:bookworm-slim
FROM ${BASE} AS files
ARG BUNDLE=/etc/ssl/certs/ca-certificates.crt
RUN test -s $BUNDLE || { apt-get update && apt-get install -y --no-install-recommends ca-certificates; }
COPY jetway-linux-* /release/
RUN file=/release/jetway-linux-$(uname -m) \
 && install -D "$file" /image/jetway \
 && install -m 644 "$file.licences.txt" /image/licences.txt \
 && install -D -m 644 $BUNDLE /image$BUNDLE \
 && mkdir -p /owned/state

FROM scratch
COPY --from=files /image /
# A new volume at /state gets this owner.
COPY --from=files --chown=10001:10001 /owned /
USER 10001:10001
ENTRYPOINT ["/jetway"]
CMD ["agent"]
