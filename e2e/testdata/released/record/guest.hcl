service "site" {
  count = 0
  artifact {
    build { context = "./image" }
  }
  compute "libvirt" {}
  port "http" { number = 8080 }
  health "http" {}
  route "site" { listen = ":8080" }
  volume "data" {
    path   = "/data"
    shared = true
  }
  rollout { bake = "0s" }
}
