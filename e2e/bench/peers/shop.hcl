# The work of the benchmark for instar. shop.nomad is the same for Nomad.
variable "program" { type = string }
variable "count" { type = number }

service "shop" {
  count = var.count

  artifact { source = var.program }

  compute "process" {
    command = ["./shop", "-listen", "127.0.0.1:${port.http}"]
  }

  port "http" {}

  health "http" {
    port        = "http"
    path        = "/healthz"
    interval    = "1s"
    timeout     = "1s"
    healthy_for = "1s"
  }

  route "shop" {
    driver = "proxy"
    listen = "0.0.0.0:8080"
    port   = "http"
  }

  rollout {
    strategy = "blue_green"
    bake     = "1s"
  }
}
