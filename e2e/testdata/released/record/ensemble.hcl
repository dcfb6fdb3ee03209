variable "release" {
  default = 1
}

service "kv" {
  compute "process" {
    command = ["/bin/sh", "-c", "echo $INSTAR_SERVICE $RELEASE >>data/starts; exec sleep 100000"]
  }
  env = { RELEASE = var.release }
  volume "data" { path = "data" }
  rollout { bake = "0s" }

  ensemble {
    size = 3
    ready "command" { command = ["/bin/true"] }
    primary "command" { command = ["/bin/sh", "-c", "test $INSTAR_SERVICE = kv-2"] }
  }
}
