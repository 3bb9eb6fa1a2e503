# Every key is explained in `man deployment.yml`. After a change, reload the router.
machine: "gpu-xjdq3w7b6z0hsh"
seeds: ["tls://127.29.147.41:54493"]
relay: false
state: state
security:
  network: tls
  certificates: state/certs
  issuer: "hub"
machines:
  "*":
    listen: []
    services: []
    forwards: []
    names: {proxy: []}
    trusted_networks: []
admin: {listen: []}
