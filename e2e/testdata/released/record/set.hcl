variable "greeting" {
  default = "hello"
}

config "site" { data = "greeting = ${var.greeting}\nport = ${port.http}\ninstance = ${instance.id}\n" }

secret "db" { services = ["shop"] }

service "shop" {
  count   = 1
  compute "process" { command = ["/bin/sleep", "100000"] }
  port "http" {}
  env = { PGPASSWORD = secret.db, API = service.api.url, "log.level" = "info" }
  mount "config" {
    config = "site"
    path   = "run/site.conf"
    mode   = "0555"
  }
  health "command" {
    command = ["/bin/true"]
  }
  route "shop" {
    listen = "127.0.0.1:18454"
    port   = "http"
  }
  task "migrate" {
    when    = "before_switch"
    command = ["/bin/sh", "-c", "echo migrated"]
  }
  patch { follow = "1.x" }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}

service "store" {
  instances = "single"
  compute "process" { command = ["/bin/sleep", "100000"] }
  volume "data" {
    path     = "data"
    snapshot = true
  }
  rollout { bake = "0s" }
}

service "nightly" {
  count = 0
  compute "process" { command = ["/bin/sleep", "1"] }
  task "report" {
    schedule = "0 3 * * *"
    zone     = "Europe/Berlin"
  }
  rollout { bake = "0s" }
}

service "api" {
  compute "process" { command = ["/bin/sleep", "100000"] }
  port "http" {}
  allow_from = ["shop"]
  route "api" { listen = "127.0.0.1:18455" }
  rollout {
    strategy = "canary"
    sticky   = "1h"
    bake     = "0s"
    step {
      weight = 0
      approval {}
    }
    step {
      weight = 10
      analysis {}
      approval {}
    }
  }
}

environment "backend" { services = ["api"] }
