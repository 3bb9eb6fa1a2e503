# The same services on one machine.
machines:
  machine-a:
    services: [pty-server, parser-server, gpu-server, encoder-server, ffmpeg, display-server]
