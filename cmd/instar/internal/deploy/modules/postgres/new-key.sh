#!/bin/sh
# Prints a new key and its certificate, which is valid for 30 years.
exec openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -days 10958 \
  -subj "/O=$(openssl rand -hex 8)/CN=postgres" \
  -addext subjectAltName=DNS:localhost,DNS:db,DNS:pg-1,DNS:pg-2,DNS:pg-3,DNS:etcd-1,DNS:etcd-2,DNS:etcd-3
