# Three machines, each linked to both others. Run one router on each machine:
#   jetway run deployment.yml --machine machine-a
# or run all three on one host: jetway up deployment.yml

# These links are not encrypted or authenticated: anyone who can reach a port can join the mesh.
# Jetway only starts like this if the file says `insecure: true`.
insecure: true

# Calls wait so long for a service that restarts.
calls: {wait: 10s}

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
