# Passes secrets to a provisioner.

variable "out" { type = string }

variable "instar_secrets" {
  type      = object({ env = map(string), files = map(string) })
  ephemeral = true
}

resource "terraform_data" "use" {
  provisioner "local-exec" {
    command     = "echo \"$VALUES\" | tee '${var.out}'"
    environment = { VALUES = "${var.instar_secrets.env.URL} ${var.instar_secrets.files.key}" }
  }
}
