# A Redis server that keeps its data in upgrades and rollbacks. The node needs the program redis-server.

variable "maxmemory" { default = "64mb" }

service "redis" {
  compute "process" {
    command = [
      "redis-server", "--bind", "127.0.0.1", "--port", "${port.redis}",
      "--dir", "data", "--appendonly", "yes", "--maxmemory", var.maxmemory,
    ]
  }
  port "redis" {}
  health "tcp" {}

  volume "data" { path = "data" } # not shared, so there is never more than one instance

  route "redis" {
    listen   = "127.0.0.1:6379"
    protocol = "tcp"
    drain    = "1s" # then open connections are closed, and new ones wait for the next instance
  }
  rollout { bake = "5s" }
}
