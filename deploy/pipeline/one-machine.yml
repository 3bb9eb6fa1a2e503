# The same services on one machine.
machines:
  machine-a:
    services: [pty-server, parser-server, gpu-server, encoder-server, ffmpeg, display-server]
    terminals:
      # For the live display. Pages may only subscribe to the pictures.
      - name: pages
        type: local
        address: "ws://127.0.0.1:9002/"
        origins: ["http://127.0.0.1:*"]
        allow: {attach: [], send: [screen]}
