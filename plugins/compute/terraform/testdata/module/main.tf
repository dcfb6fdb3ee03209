# A program of this machine as a resource, for tests.

variable "instar" { type = any }
variable "instar_secrets" { type = any }

variable "fail" {
  type    = bool
  default = false
}

resource "terraform_data" "program" {
  input = abspath("${path.root}/pid")

  provisioner "local-exec" {
    command = var.fail ? "exit 3" : "setsid -f sh -c 'echo $$ > ${self.input}; exec sleep 600' > /dev/null 2>&1 < /dev/null"
  }
  provisioner "local-exec" {
    when    = destroy
    command = "test ! -e ${self.input} || kill $(cat ${self.input})"
  }
}

output "address" { value = "127.0.0.1" }
