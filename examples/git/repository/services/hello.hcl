# All clusters run this service. Their differences are in ../clusters.

variable "greeting" {
  type = string
}

variable "count" {
  type    = number
  default = 2
}

variable "artifact" {
  type    = string
  default = "/srv/releases/hello"
}

variable "checksum" {
  type    = string
  default = null
}

variable "listen" {
  type    = string
  default = "127.0.0.1:8000"
}

service "hello" {
  count = var.count

  artifact {
    source   = var.artifact
    checksum = var.checksum
  }

  compute "process" {
    command = ["./hello", "127.0.0.1:${port.http}"]
  }

  port "http" {}

  env = {
    GREETING = var.greeting
  }

  health "http" {
    path        = "/"
    interval    = "500ms"
    timeout     = "5s"
    healthy_for = "1s"
  }

  route "hello" {
    listen = var.listen
  }

  rollout {
    bake          = "3s"
    keep_previous = "5m"
  }
}
