# A light machine, as the module of a provider would create it.

variable "instar" { type = any }
variable "instar_secrets" {
  type      = any
  ephemeral = true
}
variable "home" { type = string }

resource "terraform_data" "machine" {
  input = "${var.home}/${var.instar.instance}"

  provisioner "local-exec" {
    environment = merge(var.instar.env, {
      INSTAR_INSTANCE   = var.instar.instance
      INSTAR_JOIN_TOKEN = var.instar_secrets.env.INSTAR_JOIN_TOKEN
      START             = var.instar.files["etc/instar-pool/start.sh"]
      SETTINGS          = var.instar.files["etc/instar-pool/settings.hcl"]
    })
    command = <<-EOT
      mkdir -p ${self.input} && cp boot.sh ${self.input} && cd ${self.input}
      printf %s "$START" >start.sh
      printf %s "$SETTINGS" >settings.hcl
      setsid sh boot.sh "$PWD" >log 2>&1 </dev/null &
      echo $! >pid
    EOT
  }

  provisioner "local-exec" {
    when    = destroy
    command = "kill -9 $(cat ${self.input}/pid); rm -r ${self.input}"
  }
}
