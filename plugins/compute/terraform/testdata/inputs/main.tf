# Writes its variables to a file.

variable "instar" { type = any }
variable "account" { type = number }
variable "size" { type = string }

resource "terraform_data" "values" {
  provisioner "local-exec" {
    command     = "printf %s \"$VALUES\" > values"
    environment = { VALUES = jsonencode([var.account, var.size, var.instar]) }
  }
}
