# Twelve machines on three floors. The machines of each floor form a ring, and only `hall` connects
# the floors. So `hall` is a single point of failure, and `jetway plan` finds it.

# What the people in this building need, also when one link or one machine fails.
expect:
  - {from: ground-1, to: camera, max_hops: 1, survive: any-one-link}
  - {from: first-1, to: files, max_hops: 2, survive: any-one-machine}

machines:
  hall:
    services: [directory]
    terminals:
      - {name: to-ground-1, type: network, address: 10.1.0.11:9001}
      - {name: to-first-1, type: network, address: 10.1.0.21:9001}
      - {name: to-second-1, type: network, address: 10.1.0.31:9001}

  ground-1:
    services: [door]
    terminals:
      - {name: to-hall, type: network, address: 10.1.0.1:9001}
      - {name: to-ground-2, type: network, address: 10.1.0.12:9001}
      - {name: to-ground-4, type: network, address: 10.1.0.14:9001}
  ground-2:
    services: [camera]
    terminals:
      - {name: to-ground-1, type: network, address: 10.1.0.11:9001}
      - {name: to-ground-3, type: network, address: 10.1.0.13:9001}
  ground-3:
    services: [lift]
    terminals:
      - {name: to-ground-2, type: network, address: 10.1.0.12:9001}
      - {name: to-ground-4, type: network, address: 10.1.0.14:9001}
  ground-4:
    services: [camera]
    terminals:
      - {name: to-ground-3, type: network, address: 10.1.0.13:9001}
      - {name: to-ground-1, type: network, address: 10.1.0.11:9001}

  first-1:
    services: [printer]
    terminals:
      - {name: to-hall, type: network, address: 10.1.0.1:9001}
      - {name: to-first-2, type: network, address: 10.1.0.22:9001}
      - {name: to-first-4, type: network, address: 10.1.0.24:9001}
  first-2:
    services: [files]
    terminals:
      - {name: to-first-1, type: network, address: 10.1.0.21:9001}
      - {name: to-first-3, type: network, address: 10.1.0.23:9001}
  first-3:
    services: [files]
    terminals:
      - {name: to-first-2, type: network, address: 10.1.0.22:9001}
      - {name: to-first-4, type: network, address: 10.1.0.24:9001}
  first-4:
    services: [mail]
    terminals:
      - {name: to-first-3, type: network, address: 10.1.0.23:9001}
      - {name: to-first-1, type: network, address: 10.1.0.21:9001}

  second-1:
    services: [gpu-server]
    terminals:
      - {name: to-hall, type: network, address: 10.1.0.1:9001}
      - {name: to-second-2, type: network, address: 10.1.0.32:9001}
      - {name: to-second-3, type: network, address: 10.1.0.33:9001}
  second-2:
    services: [gpu-server]
    terminals:
      - {name: to-second-1, type: network, address: 10.1.0.31:9001}
      - {name: to-second-3, type: network, address: 10.1.0.33:9001}
  second-3:
    services: [archive]
    terminals:
      - {name: to-second-1, type: network, address: 10.1.0.31:9001}
      - {name: to-second-2, type: network, address: 10.1.0.32:9001}
