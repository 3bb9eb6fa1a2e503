# External requests are routed to a cell by a routing key. deploy/README.md says how to try it.
#
#   router       HAProxy. It proxies the requests.
#   ingress      Jetway. It gives HAProxy the rules of config/routing.json, and may stop at any time.
#   cell-...     Four web servers. Each logs what was forwarded to it.

x-cell: &cell
  image: nginx
  volumes: ["./cell.conf:/etc/nginx/nginx.conf:ro"]

services:
  ingress:
    image: ${JETWAY_IMAGE:-jetway}
    pull_policy: never  # no registry has this image
    build:
      context: ../../..
      dockerfile: deploy/docker/Dockerfile
    command: ["ingress", "/config/routing.json", "--listen", "http://0.0.0.0:8080", "--no-start"]
    volumes:
      - ./config:/config:ro
      - rules:/run/jetway
    healthcheck: {disable: true}
  router:
    image: haproxy:2.6
    user: "10001:10001"  # as in the image of Jetway: both use the same files and sockets
    entrypoint: ["/bin/sh", "-c"]
    command:
      - |
        cd /run/jetway
        until [ -e ingress/haproxy.cfg ]; do sleep 0.1; done
        exec haproxy -W -S /run/jetway/ingress/master.sock -f /run/jetway/ingress/haproxy.cfg
    volumes: ["rules:/run/jetway"]
    ports: ["${PORT:-8080}:8080"]
    depends_on: [ingress]
  cell-visa: {<<: *cell, hostname: cell-visa}
  cell-tier1: {<<: *cell, hostname: cell-tier1}
  cell-tier2: {<<: *cell, hostname: cell-tier2}
  cell-tier3: {<<: *cell, hostname: cell-tier3}

volumes:
  rules:
