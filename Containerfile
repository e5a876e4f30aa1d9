# The agent alone, as a user without rights, on a file system that may be read-only:
#   scripts/package && podman build -t pharos .
#   podman run --read-only --network=host pharos agent -dev
FROM docker.io/library/debian:bookworm-slim AS files
COPY packages/pharos_*.deb scripts/image-root /
# The slim image would drop the notices.
RUN rm -f /etc/dpkg/dpkg.cfg.d/docker && apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates /pharos_*_"$(dpkg --print-architecture)".deb \
 && /image-root /usr/bin/pharos /image \
 && install -D -m 644 /usr/share/doc/pharos/THIRD-PARTY-NOTICES /image/THIRD-PARTY-NOTICES

FROM scratch
COPY --from=files /image /
USER 10001:10001
VOLUME /data /consul/data
# DNS, HTTP, gRPC; servers; gossip.
EXPOSE 8600/udp 8600/tcp 8500 8502 8300 8301/udp 8301/tcp 8302/udp 8302/tcp
ENTRYPOINT ["/usr/local/bin/docker-entrypoint.sh"]
