x-shop: &shop
  image: ${REGISTRY}/shop:${TAG}
  init: true
  environment:
    PGHOST: db
    PGUSER: web
    PGDATABASE: postgres
    PGPASSWORD: ${DB_PASSWORD}
    PGCONNECT_TIMEOUT: 3
  volumes: [uploads:/uploads]
  depends_on: [db]

services:
  web:
    <<: *shop
    command: [web]
    ports: ["80:8000"]
    deploy: {replicas: 2}
  worker:
    <<: *shop
    command: [worker]
  db:
    image: ${REGISTRY}/postgres:1
    stop_signal: SIGINT
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    volumes: [data:/data]

volumes:
  data:
  uploads:
