# Three servers. The first one serves DNS on port 8600 of the host:
#   podman compose up -d && dig @127.0.0.1 -p 8600 consul.service.consul
x-server: &server
  image: pharos
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  healthcheck:
    test: [CMD, curl, -fsS, "http://127.0.0.1:8500/v1/dns/ready"]
    interval: 5s
  command:
    - agent
    - -data-dir=/data
    - -server
    - -bootstrap-expect=3
    - -retry-join=server-1
    - -retry-join=server-2
    - -retry-join=server-3
    - -client=0.0.0.0

services:
  server-1:
    <<: *server
    hostname: server-1
    volumes: ["data-1:/data"]
    ports: ["127.0.0.1:8600:8600/udp", "127.0.0.1:8600:8600/tcp", "127.0.0.1:8500:8500"]
  server-2:
    <<: *server
    hostname: server-2
    volumes: ["data-2:/data"]
  server-3:
    <<: *server
    hostname: server-3
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
