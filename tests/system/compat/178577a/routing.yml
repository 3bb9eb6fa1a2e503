# Every key of this release. Don't update this file: users have theirs as it is.
version: "7"
keys: {shop: shop-servers, blog: shared}
default: shared
services: [encoder]
placements:
  shop-servers:
    kind: dedicated
    endpoints: ["http://127.0.0.1:3001", "https://127.0.0.1:3002"]
    check: /healthz
    rules:
      - {host: blog.example, path: /news, header: X-Beta=yes, to: shared}
    canary: {to: shared, share: 0.5%}
    limit: {rate: 100, burst: 20}
    breaker: {errors: 10, interval: 20s}
    retries: 1
    timeout: 90s
  shared:
    kind: tier
    endpoints: ["mesh:shop"]
