# MariaDB with Galera on three machines. The guide is docs/data/ensembles.md.

secret "galera-password" { services = ["galera"] } # of the user app

service "galera" {
  env = { LISTEN = instance.node_address, MYSQL_PWD = secret.galera-password, PATH = "/usr/sbin:/usr/bin" }
  compute "process" { command = ["bash", "-ec", file("galera.sh")] }
  volume "data" { path = "data" }
  grace = "1m"
  rollout { bake = "5s" }

  port "sql" {
    called_at = 3306
    direct    = true
  }
  port "group" {
    called_at = 4567
    direct    = true
  }
  port "ist" { # incremental state transfer
    called_at = 4568
    direct    = true
  }
  port "sst" { # full state transfer
    called_at = 4444
    direct    = true
  }
  port "position" { called_at = 4569 }

  ensemble {
    size = 3
    ready "command" {
      timeout = "10s"
      command = ["sh", "-c", <<-EOT
        mariadb --no-defaults -h $LISTEN -P $INSTAR_PORT_SQL -u app -e "show status like 'wsrep_local_state_comment'" | grep -w Synced
      EOT
      ]
    }
  }
}
