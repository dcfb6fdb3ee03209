# Data that Compose leaves, a secret file, a file inside of a volume, and labels for a Traefik outside of the project.
services:
  web:
    image: 127.0.0.1:1/app:${TAG:-1}
    init: true
    env_file: web.env
    ports: ["8082:8000"]
    volumes:
      - uploads:/www/static
      - ./notice.txt:/www/static/notice:ro
    healthcheck:
      test: wget -S -O /dev/null http://127.0.0.1:8000/version
      interval: 30s
    depends_on:
      db: {condition: service_healthy}
    labels:
      - traefik.http.routers.wiki.rule=PathPrefix(`/wiki`)
      - traefik.http.routers.wiki.middlewares=staff,strip
      - traefik.http.middlewares.strip.stripprefix.prefixes=/wiki
      - traefik.http.middlewares.staff.basicauth.users=ann:$$2b$$04$$FLrKwz9S.NVxcg2rLkTSAe7t2yEgPdNvzIyoj.IVLXFHEHWXizhzu
  db:
    image: 127.0.0.1:1/postgres:1
    secrets: [password]
    volumes: [data:/data]
    healthcheck:
      test: [CMD, pg_isready, -h, db]
      interval: 1s
      retries: 100

secrets:
  password: {file: password.txt}

volumes:
  data:
  uploads:
