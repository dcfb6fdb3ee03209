# Patroni elects the primary through etcd.
dynamic "service" {
  for_each = [local.etcd]
  iterator = each
  labels   = [each.value]

  content {
    env   = { LISTEN = var.image == null ? "127.0.0.1" : "0.0.0.0", PATH = "/usr/sbin:/usr/bin" }
    names = { etcd = local.etcd } # as in the certificate

    dynamic "artifact" {
      for_each = local.images
      content { source = artifact.value }
    }
    dynamic "compute" {
      for_each = [local.driver]
      labels   = [compute.value]
      content { command = ["sh", "-ec", file("etcd.sh")] }
    }

    port "client" { called_at = 2379 }
    port "peer" { called_at = 2380 }
    port "empty" { called_at = 2381 }
    volume "data" { path = "data" }
    rollout { bake = "5s" }
    mount "secret" {
      secret = local.key_secret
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
}
