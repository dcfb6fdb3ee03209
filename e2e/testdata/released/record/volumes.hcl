variable "copies" {
  default = 1
}

service "db" {
  compute "process" { command = ["/bin/sh", "-c", "echo $WORD >>data/starts; exec sleep 100000"] }
  env = { WORD = secret.word }
  volume "data" {
    path   = "data"
    copies = var.copies
  }
  rollout { bake = "0s" }
}
