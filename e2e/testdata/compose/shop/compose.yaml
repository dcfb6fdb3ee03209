# PostgreSQL with a migration, a password from .env, and a container with parts of the node.
x-app: &app
  image: 127.0.0.1:1/app:${TAG:-1}
  init: true
  environment:
    DATABASE_URL: postgres://web:${DB_PASSWORD}@stock_db/postgres

services:
  web:
    <<: *app
    ports: ["8080:8000"]
    depends_on:
      migrate: {condition: service_completed_successfully}
  migrate:
    <<: *app
    command: sh -c 'psql $${DATABASE_URL} -c "create table if not exists stock as select 42 as mugs"'
    depends_on:
      stock_db: {condition: service_healthy}
  stock_db:
    image: 127.0.0.1:1/postgres:1
    shm_size: 128mb
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    volumes: [data:/data]
    healthcheck:
      test: pg_isready -h $${PGHOST:-127.0.0.1}
      interval: 1s
      retries: 100
  tuned:
    image: 127.0.0.1:1/app:1
    init: true
    command:
      - sh
      - -c
      - |
        echo $$HOSTNAME $$(ulimit -n) $$(cat /proc/sys/net/core/somaxconn) $$(ls /dev/modem /release) >/www/settings
        exec httpd -f -h /www
    hostname: box
    ulimits: {nofile: 500}
    sysctls: {net.core.somaxconn: 777}
    devices: ["/dev/zero:/dev/modem"]
    volumes: ["/etc/os-release:/release:ro"]
    ports: [{target: 80, published: 8083, mode: host}]

volumes:
  data:
