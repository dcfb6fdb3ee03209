locals {
  served = "${local.prefix}${var.serve}"
}

# HAProxy leads clients to the primary.
dynamic "service" {
  for_each = [local.db]
  iterator = each
  labels   = [each.value]

  content {
    instances  = "every_node"
    names      = { pg = local.served, etcd = local.etcd }
    depends_on = [local.served]
    env = merge(local.env, {
      PGHOST = "pg-1,pg-2,pg-3", PGTARGETSESSIONATTRS = "primary", PGCONNECT_TIMEOUT = 3

      ENSEMBLE = local.served, APP_PASSWORD = secret[local.password_secret]
    })

    dynamic "artifact" {
      for_each = local.images
      content { source = artifact.value }
    }
    dynamic "compute" {
      for_each = [local.driver]
      labels   = [compute.value]
      content { command = ["haproxy", "-db", "-f", "haproxy.cfg"] }
    }

    port "sql" {
      called_at = 5432
      direct    = true
    }
    health "tcp" {}
    rollout {
      bake          = "5s"
      keep_previous = "0s"
    }
    dynamic "mount" {
      for_each = local.db_files
      labels   = ["config"]
      content {
        config = local.configs[mount.value]
        path   = mount.value
      }
    }
    mount "secret" {
      secret = local.key_secret
      path   = "key.pem"
      mode   = "0400"
    }

    task "account" {
      when    = "before_start"
      command = ["python3", "account.py", "admit"]
      timeout = "15m"
    }

    dynamic "route" {
      for_each = [local.db]
      labels   = [route.value]
      content {
        listen   = ":5432"
        protocol = "tcp"
        prefer   = "node"
        drain    = "5s"
      }
    }
  }
}
