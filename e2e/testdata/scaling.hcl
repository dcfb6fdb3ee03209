# The shop of shop.hcl, with as many instances as its customers need.

variable "version" { type = string }
variable "artifact" { type = string }
variable "births" { type = string }
variable "listen" { type = string }

service "shop" {
  artifact { source = var.artifact }
  compute "process" { command = ["./announce", var.births, "./shop", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}

  env = { SHOP_VERSION = var.version }

  health "http" {
    path        = "/healthz"
    interval    = "200ms"
    timeout     = "2s"
    healthy_for = "400ms"
  }

  route "shop" {
    listen = var.listen
    drain  = "30s" # a WebSocket lasts 3s, and more on a busy machine
  }

  rollout {
    bake              = "1s"
    keep_previous     = "0s"
    progress_deadline = "90s"
  }

  scale {
    min = 2
    max = 7

    target "requests" { value = 30 }

    in { window = "15s" }
  }
}
