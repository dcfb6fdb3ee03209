# One database of three members. ./new-ensemble copies this file, and replaces its name.
service "pg" {
  env = merge(local.env, {
    POSTGRES = 17 # the major version; it cannot change
    ETCD_API = 3  # it cannot change; 2 also admits a Patroni older than 4, which has known faults
    ARCHIVE  = local.archive, RECOVERY = var.recovery, PYTHONDONTWRITEBYTECODE = 1
  })

  # In each ensemble, the members call each other pg-1 to pg-3, as in the certificate.
  names = merge({ etcd = "etcd", pg = "pg" }, var.copy_from == "" ? {} : { old = var.copy_from })
  grace = "2m"
  compute "process" { command = ["python3", "start.py"] }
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
    bake           = var.recovery == null ? "5s" : "0s"
    start_deadline = var.recovery == null ? "10m" : "48h"
  }

  # It fails if the loop of Patroni hangs.
  health "command" {
    command     = ["sh", "-c", "${local.api}/liveness"]
    interval    = "5s"
    timeout     = "10s"
    failures    = 5
    healthy_for = "1ms"
  }

  ensemble {
    size        = 3
    backup_from = "standby"

    # A recovery must also work while a machine is dead.
    allow_together = var.recovery != null

    primary "command" {
      command  = ["sh", "-c", "${local.api}/primary"]
      interval = "10s"
      timeout  = "10s"
    }
    ready "command" {
      command  = ["sh", "-c", local.ready]
      interval = "10s"
      timeout  = "10s"
    }
  }

  task "archive-start" {
    on      = "primary"
    command = ["python3", "archive.py", "start"]
  }
  task "archive-check" {
    on       = "primary"
    schedule = local.archive ? "*/5 * * * *" : null
    command  = ["python3", "archive.py", "check"]
    timeout  = "4m"
  }
  task "archive-backup" {
    on       = "standby"
    schedule = local.archive ? "17 1 * * *" : null
    command  = ["python3", "archive.py", "backup"]
    timeout  = "23h"
    retries  = 1
  }
  task "archive-restore-test" {
    on       = "standby"
    schedule = local.archive ? "17 13 * * sun" : null
    command  = ["python3", "recovery.py"]
    timeout  = "23h"
  }
  task "has-data" {
    on      = "primary"
    command = ["sh", "-c", "psql -h $INSTAR_SERVICE -Atc \"select datconnlimit from pg_database where datname = 'app'\" | grep -qvx 0"]
  }
  task "copy" {
    on      = "primary"
    command = ["bash", "-c", file("copy.sh")]
    timeout = "48h"
  }

  mount "secret" {
    secret = "pg-key"
    path   = "key.pem"
    mode   = "0400"
  }
  mount "config" {
    config = "pg-patroni"
    path   = "patroni.sh"
  }
  mount "config" {
    config = "pg-set"
    path   = "set.sh"
  }
  mount "config" {
    config = "pg-start"
    path   = "start.py"
  }
  mount "config" {
    config = "pg-archive"
    path   = "archive.py"
  }
  mount "config" {
    config = "pg-recovery"
    path   = "recovery.py"
  }
  mount "config" {
    config = "pg-member"
    path   = "member.py"
  }
  mount "config" {
    config = "pg-pgbackrest"
    path   = "pgbackrest.conf"
  }
}

config "pg-patroni" { data = file("patroni.sh") }
config "pg-set" { data = file("set.sh") }
config "pg-start" { data = file("start.py") }
config "pg-archive" { data = file("archive.py") }
config "pg-recovery" { data = file("recovery.py") }
config "pg-member" { data = file("member.py") }
config "pg-pgbackrest" { data = "${file("pgbackrest.conf")}\n${secret.pg-archive}\n" }
