# Would store secrets in its state.

variable "instar_secrets" { type = any }

resource "terraform_data" "leak" { input = var.instar_secrets }
