# A greeting that has no instance while there are no requests.

variable "greeting" { type = string }
variable "artifact" { type = string }
variable "births" { type = string }

service "hello" {
  artifact { source = var.artifact }
  compute "process" { command = ["./announce", var.births, "./hello", "127.0.0.1:${port.http}"] }
  port "http" {}

  env = { GREETING = var.greeting }

  health "http" {
    path        = "/"
    interval    = "500ms"
    timeout     = "5s"
    healthy_for = "200ms"
  }

  route "hello" { listen = ":8080" }

  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }

  scale {
    min = 0
    max = 3

    target "requests" { value = 50 }

    in { window = "1s" }
    hold { timeout = "2m" }
  }
}
