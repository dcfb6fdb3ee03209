locals {
  database = "pg" # the ensemble that clients use; ./switch changes it
}

config "haproxy" { data = file("haproxy.cfg") }

# HAProxy leads clients to the primary.
service "db" {
  instances  = "every_node"
  names      = { pg = local.database }
  depends_on = [local.database]
  env = merge(local.env, {
    PGHOST = "pg-1,pg-2,pg-3", PGTARGETSESSIONATTRS = "primary", PGCONNECT_TIMEOUT = 3, APP_PASSWORD = secret.pg-password
  })
  compute "process" { command = ["haproxy", "-db", "-f", "haproxy.cfg"] }
  port "sql" {
    called_at = 5432
    direct    = true
  }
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
    prefer   = "node"
    drain    = "5s"
  }
}
