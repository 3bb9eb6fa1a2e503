# Three machines in a line: machine-a and machine-c share no link, and reach each other through
# machine-b. The file doesn't say how: the routers find the path.

machines:
  machine-a:
    services:
      - pty-server
    terminals:
      - name: to-machine-b
        type: network
        address: 10.0.0.2:9001

  machine-b:
    services:
      - parser-server
    terminals:
      - name: to-machine-a
        type: network
        address: 10.0.0.1:9001
      - name: to-machine-c
        type: network
        address: 10.0.0.3:9001

  machine-c:
    services:
      - gpu-server
    terminals:
      - name: to-machine-b
        type: network
        address: 10.0.0.2:9002
