# Five machines in a ring, with two paths between any two. Each link has its own network, so you can
# cut one link and keep the others. deploy/README.md says how to use it.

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
    networks: [link-ab, link-ea]
    volumes:
      - ./deployments/five-machines.yml:/etc/jetway/deployment.yml:ro
      - machine-a:/run/jetway
      - state:/var/lib/jetway
  machine-b:
    <<: *router
    environment: {JETWAY_MACHINE: machine-b}
    networks: [link-ab, link-bc]
    volumes:
      - ./deployments/five-machines.yml:/etc/jetway/deployment.yml:ro
      - machine-b:/run/jetway
      - state:/var/lib/jetway
  machine-c:
    <<: *router
    environment: {JETWAY_MACHINE: machine-c}
    networks: [link-bc, link-cd]
    volumes:
      - ./deployments/five-machines.yml:/etc/jetway/deployment.yml:ro
      - machine-c:/run/jetway
      - state:/var/lib/jetway
  machine-d:
    <<: *router
    environment: {JETWAY_MACHINE: machine-d}
    networks: [link-cd, link-de]
    volumes:
      - ./deployments/five-machines.yml:/etc/jetway/deployment.yml:ro
      - machine-d:/run/jetway
      - state:/var/lib/jetway
  machine-e:
    <<: *router
    environment: {JETWAY_MACHINE: machine-e}
    networks: [link-de, link-ea]
    volumes:
      - ./deployments/five-machines.yml:/etc/jetway/deployment.yml:ro
      - machine-e:/run/jetway
      - state:/var/lib/jetway

  work-a:
    <<: *service
    command: ["exec jetway serve work-a --echo"]
    volumes: ["machine-a:/run/jetway"]
    depends_on: {machine-a: {condition: service_healthy}}
  work-b:
    <<: *service
    command: ["exec jetway serve work-b --echo"]
    volumes: ["machine-b:/run/jetway"]
    depends_on: {machine-b: {condition: service_healthy}}
  work-c:
    <<: *service
    command: ["exec jetway serve work-c --echo"]
    volumes: ["machine-c:/run/jetway"]
    depends_on: {machine-c: {condition: service_healthy}}
  work-d:
    <<: *service
    command: ["exec jetway serve work-d --echo"]
    volumes: ["machine-d:/run/jetway"]
    depends_on: {machine-d: {condition: service_healthy}}
  work-e:
    <<: *service
    command: ["exec jetway serve work-e --echo"]
    volumes: ["machine-e:/run/jetway"]
    depends_on: {machine-e: {condition: service_healthy}}

  # A service with two instances: a request to `spread` goes to the nearer one.
  spread-b:
    <<: *service
    command: ["exec jetway serve spread --echo"]
    volumes: ["machine-b:/run/jetway"]
    depends_on: {machine-b: {condition: service_healthy}}
  spread-d:
    <<: *service
    command: ["exec jetway serve spread --echo"]
    volumes: ["machine-d:/run/jetway"]
    depends_on: {machine-d: {condition: service_healthy}}

networks:
  link-ab:
  link-bc:
  link-cd:
  link-de:
  link-ea:

volumes:
  state:  # the secret that the routers share, and a folder for the state of each
  machine-a:
  machine-b:
  machine-c:
  machine-d:
  machine-e:
