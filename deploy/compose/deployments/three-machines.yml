# The three machines of ../../deployment.yml. Here they use the host names that
# ../three-machines.yml gives them.

# Each router listens on all addresses of its container. A container can be on several networks, and
# its address can change when it leaves a network and joins it again.
machines:
  machine-a:
    listen: ["0.0.0.0:9001", "0.0.0.0:9002"]
    services:
      - pty-server
      - display-server
      - mp4-encoder
    terminals:
      - name: to-machine-b
        type: network
        address: machine-b:9001
      - name: to-machine-c
        type: network
        address: machine-c:9001

  machine-b:
    listen: ["0.0.0.0:9001", "0.0.0.0:9002"]
    services:
      - parser-server
    terminals:
      - name: to-machine-a
        type: network
        address: machine-a:9001
      - name: to-machine-c
        type: network
        address: machine-c:9002

  machine-c:
    listen: ["0.0.0.0:9001", "0.0.0.0:9002"]
    services:
      - gpu-server
      - encoder-server
    terminals:
      - name: to-machine-a
        type: network
        address: machine-a:9002
      - name: to-machine-b
        type: network
        address: machine-b:9002
