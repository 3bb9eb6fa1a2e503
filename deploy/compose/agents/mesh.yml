services:
  - {name: upper, policy: pool, wait: 10m, reruns: 2}
  - {name: web, policy: pool, wait: 10m}
access:
  upper: {call: ["role:client"], offer: ["role:worker"]}
  web: {call: ["role:client"], offer: ["role:web"]}
