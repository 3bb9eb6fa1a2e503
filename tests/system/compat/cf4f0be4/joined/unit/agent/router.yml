# Every key is explained in `man deployment.yml`. After a change, reload the router.
machine: "box-57zvjsyky4717p"
seeds: ["tls://127.103.235.160:40991", "tls://127.22.127.193:46569"]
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
