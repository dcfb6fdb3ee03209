# The image has no programs, so that the recorded data has none: both services use the machine's static busybox.
services:
  web:
    image: 127.0.0.1:1/empty:1
    command: [/host/busybox, httpd, -f, -p, "80", -h, /www]
    init: true
    ports: ["8080:80"]
    volumes: [/usr/bin:/host:ro, ./db.cgi:/www/cgi-bin/db:ro]
    depends_on: [db]
  db:
    image: 127.0.0.1:1/empty:1
    command: [/host/busybox, sh, -c, "echo $$RELEASE $$DB_PASSWORD >/data/start; exec /host/busybox httpd -f -p 81 -h /data"]
    init: true
    restart: always
    expose: ["81"]
    environment:
      DB_PASSWORD: ${DB_PASSWORD}
      RELEASE: ${RELEASE:-1}
    volumes: [/usr/bin:/host:ro, data:/data]
volumes:
  data:
