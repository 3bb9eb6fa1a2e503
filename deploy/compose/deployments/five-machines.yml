# Five machines in a ring. Each is linked to two others, so there are two paths between any two.

# Each router listens on all addresses of its container. A container can be on several networks, and
# its address can change when it leaves a network and joins it again.
machines:
  machine-a:
    listen: 0.0.0.0:9001
    services:
      - work-a
    terminals:
      - name: to-machine-b
        type: network
        address: machine-b:9001
      - name: to-machine-e
        type: network
        address: machine-e:9001

  machine-b:
    listen: 0.0.0.0:9001
    services:
      - work-b
      - spread
    terminals:
      - name: to-machine-c
        type: network
        address: machine-c:9001
      - name: to-machine-a
        type: network
        address: machine-a:9001

  machine-c:
    listen: 0.0.0.0:9001
    services:
      - work-c
    terminals:
      - name: to-machine-d
        type: network
        address: machine-d:9001
      - name: to-machine-b
        type: network
        address: machine-b:9001

  machine-d:
    listen: 0.0.0.0:9001
    services:
      - work-d
      - spread
    terminals:
      - name: to-machine-e
        type: network
        address: machine-e:9001
      - name: to-machine-c
        type: network
        address: machine-c:9001

  machine-e:
    listen: 0.0.0.0:9001
    services:
      - work-e
    terminals:
      - name: to-machine-a
        type: network
        address: machine-a:9001
      - name: to-machine-d
        type: network
        address: machine-d:9001
