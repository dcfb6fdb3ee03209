locals {
  recovers = { for name, entry in local.ensembles : name => contains(keys(entry), "recover") }

  parameters = {
    # A standby that does not replay must not fill the disk of the primary.
    max_slot_wal_keep_size = "10GB"

    # A client whose machine has died keeps its locks for 40 seconds instead of two hours.
    tcp_keepalives_idle     = "20"
    tcp_keepalives_interval = "5"
    tcp_keepalives_count    = "4"
  }
}

# Each entry is a database of three members.
dynamic "service" {
  for_each = local.ensembles
  iterator = each
  labels   = [each.key]

  content {
    env = merge(local.env, {
      POSTGRES   = each.value.postgres
      PATH       = "/usr/lib/postgresql/${each.value.postgres}/bin:/usr/sbin:/usr/bin"
      ETCD_API   = lookup(each.value, "etcd_api", "3")
      PARAMETERS = jsonencode(merge(local.parameters, var.parameters))
      RECOVERY   = local.recovers[each.key] ? "${local.prefix}${each.value.recover} ${each.value.to}" : null

      REQUIRE_TLS = var.require_tls
    })

    # In each ensemble, the members call each other pg-1 to pg-3, as in the certificate.
    names = merge(
      { etcd = local.etcd, pg = each.key },
      { for key, name in each.value : "old" => "${local.prefix}${name}" if key == "copy_from" },
    )
    grace = "2m"

    dynamic "artifact" {
      for_each = local.images
      content { source = artifact.value }
    }
    dynamic "compute" {
      for_each = [local.driver]
      labels   = [compute.value]
      content { command = ["python3", "start.py"] }
    }

    port "sql" {
      called_at = 5432
      direct    = true
    }
    port "api" {
      called_at = 8008
      direct    = true
    }
    port "backup" {
      called_at = 8432
      direct    = true
    }
    volume "data" { path = "data" }
    rollout {
      bake           = local.recovers[each.key] ? "0s" : "5s"
      start_deadline = local.recovers[each.key] ? "48h" : "10m"
    }

    # It fails if the loop of Patroni hangs.
    health "command" {
      command     = ["sh", "-c", "${local.curl}:$INSTAR_PORT_API/liveness"]
      interval    = "5s"
      timeout     = "10s"
      failures    = 5
      healthy_for = "1ms"
    }

    ensemble {
      size        = 3
      backup_from = "standby"

      # A recovery must also work while a machine is dead.
      allow_together = local.recovers[each.key]

      primary "command" {
        command  = ["sh", "probe.sh", "primary"]
        interval = "10s"
        timeout  = "10s"
      }
      ready "command" {
        command  = ["sh", "probe.sh", "ready"]
        interval = "10s"
        timeout  = "10s"
      }
    }

    dynamic "task" {
      for_each = local.recovers[each.key] ? ["recovery"] : []
      labels   = [task.value]
      content {
        when    = "before_start"
        command = ["python3", "origin.py", "check"]
        timeout = "48h"
      }
    }
    task "archive-start" {
      on      = "primary"
      command = ["python3", "archive.py", "start"]
      timeout = "23h"
    }
    task "archive-check" {
      on       = "primary"
      schedule = var.archive ? "*/5 * * * *" : null
      command  = ["python3", "archive.py", "check"]
      timeout  = "4m"
    }
    task "archive-backup" {
      on       = "standby"
      schedule = var.archive ? "17 1 * * *" : null
      command  = ["python3", "archive.py", "backup"]
      timeout  = "23h"
      retries  = 1
    }
    task "archive-full-backup" {
      on      = "standby"
      command = ["python3", "archive.py", "full-backup"]
      timeout = "23h"
    }
    task "archive-restore-test" {
      on       = "standby"
      schedule = var.archive ? "17 13 * * sun" : null
      command  = ["python3", "recovery.py"]
      timeout  = "23h"
    }
    task "archive-list" {
      on      = "primary"
      command = ["python3", "archive.py", "list"]
    }
    task "origin" {
      on      = "primary"
      command = ["python3", "origin.py", "show"]
    }
    task "open" {
      on      = "primary"
      command = ["python3", "account.py", "open"]
    }
    task "copy" {
      on      = "primary"
      command = ["bash", "-c", file("copy.sh")]
      timeout = "48h"
    }

    mount "secret" {
      secret = local.key_secret
      path   = "key.pem"
      mode   = "0400"
    }
    mount "config" {
      config = "${local.prefix}pg-pgbackrest"
      path   = "pgbackrest.conf"
    }
    dynamic "mount" {
      for_each = local.member_files
      labels   = ["config"]
      content {
        config = local.configs[mount.value]
        path   = mount.value
      }
    }
  }
}
