# The pipeline on three machines. Each pair has a link, so any one link may fail.

machines:
  machine-a:
    services: [pty-server, encoder-server, ffmpeg, display-server]
    terminals:
      - {name: to-machine-b, type: network, address: "10.0.0.2:9001"}
      - {name: to-machine-c, type: network, address: "10.0.0.3:9001"}
      # For the live display. Pages may only subscribe to the pictures.
      - name: pages
        type: local
        address: "ws://127.0.0.1:9002/"
        origins: ["http://127.0.0.1:*"]
        allow: {attach: [], send: [screen]}
  machine-b:
    services: [parser-server]
    terminals:
      - {name: to-machine-c, type: network, address: "10.0.0.3:9001"}
  machine-c:
    services: [gpu-server]
