# Three machines, each linked to both others. Run one router on each machine:
#   jetway run deployment.yml --machine machine-a
# or run all three on one host: jetway up deployment.yml

# The routers share a secret, which encrypts their links. The first one makes the file
# ~/.local/state/jetway/secret. Copy it to the same place on the other machines.

machines:
  machine-a:
    services:
      - pty-server
      - display-server
      - mp4-encoder
    terminals:
      - name: to-machine-b
        type: network
        address: 10.0.0.2:9001
      - name: to-machine-c
        type: network
        address: 10.0.0.3:9001

  machine-b:
    services:
      - parser-server
    terminals:
      - name: to-machine-a
        type: network
        address: 10.0.0.1:9001
      - name: to-machine-c
        type: network
        address: 10.0.0.3:9002

  machine-c:
    services:
      - gpu-server
      - encoder-server
    terminals:
      - name: to-machine-a
        type: network
        address: 10.0.0.1:9002
      - name: to-machine-b
        type: network
        address: 10.0.0.2:9002
# Service discovery is automatic!
