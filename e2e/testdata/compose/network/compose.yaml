x-quick: &quick
  deploy: {update_config: {monitor: 1s}}

services:
  front:
    <<: *quick
    image: 127.0.0.1:1/nginx:1
    ports: ["8080:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
  app:
    <<: *quick
    image: 127.0.0.1:1/sibling:1
    command: [serve, "app${RELEASE}", ":8000"]
    environment: {STORE_HOST: store, CACHE_HOST: cache}
  db:
    <<: *quick
    image: 127.0.0.1:1/postgres:1
  store: # only its image knows the port 7001, and nothing knows 7002
    <<: *quick
    image: 127.0.0.1:1/store:1
    command: [serve, "store${RELEASE}", ":7001", ":7002"]
  cache: # no port is known
    <<: *quick
    image: 127.0.0.1:1/sibling:1
    command: [serve, "cache${RELEASE}", ":7003"]
  left:
    <<: *quick
    image: 127.0.0.1:1/sibling:1
    command: [serve, west, ":7004"]
    healthcheck: {test: [CMD, /sibling, get, "http://right:7004"], interval: 3s}
  right:
    <<: *quick
    image: 127.0.0.1:1/sibling:1
    command: [serve, east, ":7004"]
    depends_on: [left]
    healthcheck: {test: [CMD, /sibling, get, "http://left:7004"], interval: 3s}
  admin:
    <<: *quick
    image: 127.0.0.1:1/sibling:1
    command: [serve, inner, "127.0.0.1:8000"]
    ports: ["8081:8000"]
