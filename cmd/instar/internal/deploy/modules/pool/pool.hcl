# A pool of worker machines. The call adds the artifact and the resources of a machine, in a block service "NAME".

variable "name" {
  type        = string
  description = "the name of the pool, for which services ask in a constraint"
}
variable "min" {
  type    = number
  default = 1
}
variable "max" {
  type        = number
  description = "the most machines that the pool may have"
}
variable "driver" {
  type        = string
  description = "the compute driver that creates the machines"
  default     = "libvirt"
}
variable "settings" {
  type        = string
  description = "the targets and other settings of each machine, as in instard.hcl"
  default     = <<-EOT
    compute "docker" "local" {}
    compute "process" "local" {}
    traffic "proxy" "local" {}
  EOT
}

dynamic "config" {
  for_each = { start = file("start.sh"), settings = var.settings }
  labels   = ["${var.name}-${config.key}"]
  content { data = config.value }
}

dynamic "service" {
  for_each = [var.name]
  labels   = [service.value]

  content {
    node_pool = true
    grace     = "1m" # for the shutdown of a whole machine

    # A Terraform module has no command. It gets the two files and the token, and runs the script itself.
    dynamic "compute" {
      for_each = var.driver == "terraform" ? [] : [var.driver]
      labels   = [compute.value]
      content { command = ["sh", "/etc/instar-pool/start.sh"] }
    }

    mount "config" {
      config = "${var.name}-start"
      path   = "etc/instar-pool/start.sh"
    }
    mount "config" {
      config = "${var.name}-settings"
      path   = "etc/instar-pool/settings.hcl"
    }

    rollout { progress_deadline = "20m" } # a machine may boot slowly

    scale {
      min = var.min
      max = var.max
      target "fit" {}
    }
  }
}
