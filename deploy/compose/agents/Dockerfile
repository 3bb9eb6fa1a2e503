# Your own image needs only the COPY line.
FROM busybox
COPY --from=jetway-agent /jetway /usr/local/bin/jetway
USER 10001:10001
