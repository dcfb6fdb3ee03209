# nginx in front of replicas with Redis. They share a volume with files of the image, to which a one-shot service adds.
services:
  front:
    image: 127.0.0.1:1/nginx:1
    ports: ["8081:80"]
    depends_on: [api]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - static:/static:ro
  api:
    image: 127.0.0.1:1/app:${TAG:-1}
    init: true
    deploy: {replicas: 2}
    environment: [REDISCLI_AUTH=hunter3]
    volumes: [static:/www/static]
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8000/version"]
      interval: 1s
      retries: 100
    depends_on:
      prepare: {condition: service_completed_successfully}
  prepare:
    image: 127.0.0.1:1/app:1
    command: sh -c 'redis-cli -h cache -a hunter3 set motto hello && echo prepared > /www/static/state'
    volumes: [static:/www/static]
    depends_on:
      cache: {condition: service_healthy}
  cache:
    image: 127.0.0.1:1/redis:1
    entrypoint: redis-server --requirepass hunter3
    healthcheck:
      test: [CMD, redis-cli, -e, -a, hunter3, ping]
      interval: 1s
      retries: 100

volumes:
  static:
