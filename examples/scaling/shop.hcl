# The shop of examples/shop. The number of instances follows the load.
#
#   make shop
#   instar apply examples/scaling/shop.hcl
#   while :; do curl -s http://127.0.0.1:8080/api/products >/dev/null & sleep 0.01; done
#   instar scale explain shop

variable "version" {
  type    = string
  default = "1"
}

variable "requests" {
  type        = number
  default     = 20
  description = "how many requests a second each instance should have"
}

variable "listen" {
  type        = string
  default     = "127.0.0.1:8080"
  description = "where customers find the shop"
}

variable "work" {
  type        = string
  default     = "0s"
  description = "how long the shop works for a customer, one after the other"
}

variable "least" {
  type        = number
  default     = 2
  description = "0: no instance runs while there are no requests, and the first request waits for one"
}

variable "quiet" {
  type        = string
  default     = "1m"
  description = "how long the load must stay low before instances are removed"
}

service "shop" {
  artifact {
    source = "../../build/shop/${var.version}/shop"
  }

  compute "process" {
    command = ["./shop", "-listen", "127.0.0.1:${port.http}"]
  }

  port "http" {}

  env = { SHOP_WORK = var.work }

  resources {
    cpu    = "0.2 cores"
    memory = "128MiB"
  }

  health "http" {
    path        = "/healthz"
    interval    = "500ms"
    healthy_for = "1s"
  }

  route "shop" {
    listen = var.listen
  }

  rollout {
    bake          = "5s"
    keep_previous = "10m"
  }

  scale {
    min = var.least
    max = 8

    target "requests" { value = var.requests }
    target "cpu" { value = "70%" }

    in { window = var.quiet }
  }
}
