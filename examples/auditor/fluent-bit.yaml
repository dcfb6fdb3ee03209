service:
  storage.path: /var/lib/fluent-bit
  storage.sync: full
pipeline:
  inputs:
    - name: http
      port: 8443
      buffer_max_size: 8M
      storage.type: filesystem
      tls: on
      tls.crt_file: /etc/fluent-bit/cert.pem
      tls.key_file: /etc/fluent-bit/key.pem
  outputs:
    - name: file
      match: '*'
      path: /var/log
      file: instar.jsonl
      format: plain
