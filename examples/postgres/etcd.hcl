# Patroni elects the primary through etcd.
service "etcd" {
  env = merge(local.env, { LISTEN = "127.0.0.1" })
  compute "process" { command = ["sh", "-ec", file("etcd.sh")] }
  port "client" { called_at = 2379 }
  port "peer" { called_at = 2380 }
  port "empty" { called_at = 2381 }
  volume "data" { path = "data" }
  rollout { bake = "5s" }
  mount "secret" {
    secret = "pg-key"
    path   = "key.pem"
  }

  ensemble {
    size = 3
    ready "command" {
      command  = ["sh", "-c", "${local.curl}:${port.client}/health"]
      interval = "10s"
      timeout  = "10s"
    }
  }
}
