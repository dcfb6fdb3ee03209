# A database that is healthy when the file "up" exists, and a service whose migration needs it.

variable "marks" { type = string }

service "db" {
  grace = "1s"

  compute "process" {
    command = ["/bin/sleep", "3600"]
  }

  health "command" {
    command  = ["/bin/sh", "-c", "test -e ${var.marks}/up"]
    interval = "200ms"
  }

  rollout { bake = "0s" }
}

service "jobs" {
  depends_on = ["db"]
  grace      = "1s"

  compute "process" {
    command = ["/bin/sleep", "3600"]
  }

  task "migrate" {
    when    = "before_start"
    command = ["/bin/sh", "-c", "test -e ${var.marks}/up"]
  }

  rollout { bake = "0s" }
}
