# An encrypted mesh with a sidecar and a pool of workers. deploy/README.md has the commands.
x-hardened: &hardened
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

services:
  hub:
    <<: *hardened
    image: jetway-agent
    pull_policy: never
    command: run /state/deployment.yml --socket /state/hub.sock
    environment: {JETWAY_SOCKET: /state/hub.sock}
    volumes: ["hub:/state", "./mesh.yml:/mesh.yml:ro"]
    restart: unless-stopped

  # This server knows nothing of Jetway. It listens on loopback, so only its sidecar reaches it.
  web:
    <<: *hardened
    image: busybox
    user: "10001"
    hostname: web-server
    command: httpd -f -p 127.0.0.1:8080 -h /etc
    stop_signal: SIGKILL

  sidecar:
    <<: *hardened
    image: jetway-agent
    pull_policy: never
    command: agent --register web=http://127.0.0.1:8080 --slots 4 --drain-timeout 5s
    environment: {JETWAY_JOIN_TOKEN: "${WEB_TOKEN:-}"}
    network_mode: service:web

  worker:
    <<: *hardened
    build: .
    command: jetway agent --restart --monitor 7931 --strict-ready -- jetway serve upper --exec 'tr a-z A-Z'
    healthcheck: {test: "wget -qO- http://127.0.0.1:7931/readyz", interval: 5s}
    environment: {JETWAY_JOIN_TOKEN: "${WORKER_TOKEN:-}"}
    stop_grace_period: 1m  # longer than a job
    depends_on: [hub]

  client:
    <<: *hardened
    build: .
    entrypoint: jetway agent --proxy 1080 --
    environment: {JETWAY_JOIN_TOKEN: "${CLIENT_TOKEN:-}", http_proxy: "http://127.0.0.1:1080"}
    profiles: [tools]

volumes:
  hub:
