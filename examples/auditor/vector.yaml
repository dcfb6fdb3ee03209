sources:
  instar:
    type: http_server
    address: 0.0.0.0:8443
    strict_path: false
    decoding: { codec: json }
    tls: { enabled: true, crt_file: /etc/vector/cert.pem, key_file: /etc/vector/key.pem }
sinks:
  records:
    type: file
    inputs: [instar]
    path: /var/log/instar.jsonl
    encoding: { codec: json }
    acknowledgements: { enabled: true }
