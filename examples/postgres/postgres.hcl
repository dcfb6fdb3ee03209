# PostgreSQL that loses no acknowledged write with a machine. The guide is docs/data/postgres.md.

secret "pg-key" { services = ["etcd", "pg", "db"] } # a key and its certificate, which all members share
secret "pg-password" { services = ["db"] }          # of the role app

config "patroni" { data = file("patroni.sh") }
config "haproxy" { data = file("haproxy.cfg") }

locals {
  curl = "curl -fsS --cacert key.pem --cert key.pem https://localhost"
  env = {
    LISTEN = "127.0.0.1"
    PATH   = "/usr/lib/postgresql/15/bin:/usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin"
    PGUSER = "postgres", PGSSLMODE = "verify-ca", PGSSLROOTCERT = "key.pem", PGSSLCERT = "key.pem", PGSSLKEY = "key.pem"
  }

  # A standby is ready if it has caught up, and if Patroni has chosen a successor for the primary.
  api   = "${local.curl}:$INSTAR_PORT_API"
  ready = <<-EOT
    ${local.api}/primary 2>/dev/null || { ${local.api}/replica?lag=16MB >/dev/null && ${local.api}/cluster | grep -q sync_standby &&
      psql -h localhost -p $INSTAR_PORT_SQL -Atc 'select status from pg_stat_wal_receiver' | grep -qx streaming; }
  EOT
}

# Patroni elects the primary through etcd.
service "etcd" {
  env = local.env
  compute "process" { command = ["sh", "-ec", file("etcd.sh")] }
  port "client" { called_at = 2379 }
  port "peer" { called_at = 2380 }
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

service "pg" {
  env   = local.env
  names = { etcd = "etcd" }
  grace = "2m"
  compute "process" { command = ["sh", "patroni.sh", "patroni"] }
  port "sql" { called_at = 5432 }
  port "api" { called_at = 8008 }
  volume "data" { path = "data" }
  rollout { bake = "5s" }
  mount "config" {
    config = "patroni"
    path   = "patroni.sh"
  }
  mount "secret" {
    secret = "pg-key"
    path   = "key.pem"
    mode   = "0400"
  }

  ensemble {
    size = 3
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
}

# HAProxy leads clients to the primary.
service "db" {
  instances  = "every_node"
  names      = { pg = "pg" }
  depends_on = ["pg"]
  env = merge(local.env, {
    PGHOST = "pg-1,pg-2,pg-3", PGTARGETSESSIONATTRS = "primary", PGCONNECT_TIMEOUT = 3, APP_PASSWORD = secret.pg-password
  })
  compute "process" { command = ["haproxy", "-db", "-f", "haproxy.cfg"] }
  port "sql" { called_at = 5432 }
  health "tcp" {}
  rollout {
    bake          = "5s"
    keep_previous = "0s"
  }
  mount "config" {
    config = "haproxy"
    path   = "haproxy.cfg"
  }
  mount "secret" {
    secret = "pg-key"
    path   = "key.pem"
    mode   = "0400"
  }

  task "account" {
    when    = "before_start"
    command = ["sh", "-ec", file("account.sh")]
    timeout = "5m"
  }

  route "db" {
    listen   = ":5432"
    protocol = "tcp"
    drain    = "5s"
  }
}
