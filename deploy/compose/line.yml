# Three machines in a line: machine-a and machine-c share no network, and reach each other through
# machine-b. deploy/README.md says how to use it.

x-jetway: &jetway
  image: ${JETWAY_IMAGE:-jetway}
  pull_policy: never  # no registry has this image
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: always

x-router: &router
  <<: *jetway
  depends_on: [machine-a]  # only for the image
  healthcheck:
    test: ["CMD", "jetway", "status"]
    interval: 2s
    timeout: 3s
    retries: 2
    start_period: 5s

x-service: &service
  <<: *jetway
  network_mode: none  # a service only needs the router's socket
  entrypoint: ["/bin/sh", "-c"]
  stop_grace_period: 3s
  healthcheck:
    disable: true     # the router checks its services

services:
  machine-a:
    <<: *router
    # Only one service may build the image, because builds of the same tag collide.
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    depends_on: []
    environment: {JETWAY_MACHINE: machine-a}
    networks: [link-ab]
    volumes:
      - ./deployments/line.yml:/etc/jetway/deployment.yml:ro
      - machine-a:/run/jetway
      - state:/var/lib/jetway
  machine-b:
    <<: *router
    environment: {JETWAY_MACHINE: machine-b}
    networks: [link-ab, link-bc]
    volumes:
      - ./deployments/line.yml:/etc/jetway/deployment.yml:ro
      - machine-b:/run/jetway
      - state:/var/lib/jetway
  machine-c:
    <<: *router
    environment: {JETWAY_MACHINE: machine-c}
    networks: [link-bc]
    volumes:
      - ./deployments/line.yml:/etc/jetway/deployment.yml:ro
      - machine-c:/run/jetway
      - state:/var/lib/jetway

  # Sends a frame to gpu-server on machine-c every two seconds. The answers go to mp4-encoder here.
  pty-server:
    <<: *service
    command:
      - |
        trap exit TERM
        jetway serve pty-server --echo & service=$$!
        n=0
        while sleep 2 && kill -0 $$service; do
          n=$$((n + 1))
          jetway send gpu-server "frame $$n" --reply-to mp4-encoder@machine-a && echo "frame $$n goes to gpu-server"
        done
    volumes: ["machine-a:/run/jetway"]
    depends_on: {machine-a: {condition: service_healthy}}
  mp4-encoder:
    <<: *service
    command: ["exec jetway listen mp4-encoder"]
    volumes: ["machine-a:/run/jetway"]
    depends_on: {machine-a: {condition: service_healthy}}
  parser-server:
    <<: *service
    command: ["exec jetway serve parser-server --exec 'tr -s \" \" \"\\n\"'"]
    volumes: ["machine-b:/run/jetway"]
    depends_on: {machine-b: {condition: service_healthy}}
  gpu-server:
    <<: *service
    command: ["exec jetway serve gpu-server --exec 'echo \"$$(cat), rendered for $$JETWAY_REPLY_TO\"'"]
    volumes: ["machine-c:/run/jetway"]
    depends_on: {machine-c: {condition: service_healthy}}

networks:
  link-ab:
  link-bc:

volumes:
  state:  # the secret that the routers share, and a folder for the state of each
  machine-a:
  machine-b:
  machine-c:
