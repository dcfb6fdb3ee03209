address "public" { ip = "10.177.0.100" } # a free IP, which one of the machines holds

service "shop-db" { # the service db of the project shop
  volume "data" {
    copies   = 2
    failover = "auto"
  }
}

service "shop-web" {
  volume "uploads" {
    copies   = 2
    failover = "auto"
  }

  task "migrate" {
    when    = "before_start"
    command = ["migrate"]
  }

  task "check-data" {
    when    = "drill"
    command = ["check-data"]
  }

  rollout { bake = "10s" }
}

service "shop-worker" {
  rollout { bake = "10s" }
}
