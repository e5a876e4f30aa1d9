# Builds Pharos from source, with Podman or Docker; see docs/guides/containers.md.
#   podman build -t pharos .                          # the image
#   podman build --target packages -o packages .      # the static binary and the packages

# scripts/dev and scripts/test run in this stage on systems other than Debian.
FROM docker.io/library/debian:bookworm AS tools
WORKDIR /src
COPY scripts/common.sh scripts/fetch-sources scripts/setup scripts/
RUN scripts/setup dev && apt-get install -y --no-install-recommends rsync tini
ARG SETUP=package
RUN scripts/setup "$SETUP"

FROM tools AS build
COPY scripts/static-libraries scripts/
RUN scripts/static-libraries
COPY . .
# The number of compilers that run at a time; by default, one for each processor.
ARG JOBS=""
RUN scripts/package /packages \
 && tar -xf /packages/pharos_*_linux_*.tar.gz -C /packages --strip-components=1 --wildcards '*/pharos' '*/THIRD-PARTY-NOTICES' \
 && scripts/image-root /packages/pharos /image \
 && cp /packages/THIRD-PARTY-NOTICES /image \
 && rm -r build-release

FROM scratch AS packages
COPY --from=build /packages /

FROM scratch
COPY --from=build /image /
USER 10001:10001
VOLUME /data /consul/data
# DNS, HTTP, gRPC; servers; gossip.
EXPOSE 8600/udp 8600/tcp 8500 8502 8300 8301/udp 8301/tcp 8302/udp 8302/tcp
ENTRYPOINT ["/usr/local/bin/docker-entrypoint.sh"]
