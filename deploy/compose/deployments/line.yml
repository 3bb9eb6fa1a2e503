# Three machines in a line: machine-a and machine-c share no network, and reach each other through machine-b.

# Each router listens on all addresses of its container. A container can be on several networks, and
# its address can change when it leaves a network and joins it again.
machines:
  machine-a:
    listen: 0.0.0.0:9001
    services:
      - pty-server
      - mp4-encoder
    terminals:
      - name: to-machine-b
        type: network
        address: machine-b:9001

  machine-b:
    listen: 0.0.0.0:9001
    services:
      - parser-server
    terminals:
      - name: to-machine-a
        type: network
        address: machine-a:9001
      - name: to-machine-c
        type: network
        address: machine-c:9001

  machine-c:
    listen: 0.0.0.0:9001
    services:
      - gpu-server
    terminals:
      - name: to-machine-b
        type: network
        address: machine-b:9001
