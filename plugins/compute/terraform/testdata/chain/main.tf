# Creates three resources in turn. While it creates the second one, it runs a command.

variable "command" { type = string }

resource "terraform_data" "first" {}

resource "terraform_data" "second" {
  input = terraform_data.first.id

  provisioner "local-exec" {
    command = var.command
  }
}

resource "terraform_data" "third" {
  input = terraform_data.second.id
}
