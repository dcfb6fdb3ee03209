# Waits for the test while it is created and destroyed. Each step appends a line to the file "steps".

variable "dir" { type = string }

resource "terraform_data" "gate" {
  input = var.dir

  provisioner "local-exec" {
    working_dir = self.input
    command     = "echo create >> steps; timeout 600 sh -c 'until [ -e create ]; do sleep 0.05; done'"
  }
  provisioner "local-exec" {
    when        = destroy
    working_dir = self.input
    command     = "echo destroy >> steps; timeout 600 sh -c 'until [ -e destroy ]; do sleep 0.05; done'"
  }
}
