# A service with an instance on each of three nodes.

service "web" {
  count = 3
  artifact { source = "/opt/clerk/clerk" }
  compute "process" { command = ["./clerk", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/health"
    interval    = "1s"
    timeout     = "1m"
    healthy_for = "1s"
  }
  route "web" { listen = ":8080" }
  rollout { bake = "0s" }
}
