# PostgreSQL with a migration, and a password from .env.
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

volumes:
  data:
