# Every key is explained in `man deployment.yml`. After a change, reload the router.
machine: "gpu-sxz3jbwgan1wm7"
seeds: ["tls://127.122.66.172:43067"]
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
