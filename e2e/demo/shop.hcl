# The shop of the short demo. The demo puts the program beside this file, and writes a free address into it.
service "shop" {
  artifact { source = "./shop" }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }

  port "http" {}
  health "http" {
    path        = "/healthz"
    interval    = "500ms"
    healthy_for = "1s"
  }
  route "shop" { listen = "127.0.0.1:8080" }
  rollout { bake = "1s" }

  scale {
    min = 2
    max = 4
    target "requests" { value = 50 }
  }
}
