# The image has no programs, so that the recorded data has none: the services use the machine's static busybox.
service "db" {
  instances = "single"
  artifact {
    build { context = "./image" }
  }
  compute "docker" { command = ["/host/busybox", "httpd", "-f", "-p", "81", "-h", "/www"] }
  grace = "1s"
  volume "programs" {
    source    = "/usr/bin"
    path      = "/host"
    read_only = true
  }
  port "http" {
    number = 81
    direct = true
  }
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}

service "web" {
  artifact {
    build { context = "./image" }
  }
  compute "docker" { command = ["/host/busybox", "httpd", "-f", "-p", "80", "-h", "/www"] }
  grace = "1s"
  names = { db = "db" }
  volume "programs" {
    source    = "/usr/bin"
    path      = "/host"
    read_only = true
  }
  port "http" { number = 80 }
  health "tcp" { healthy_for = "1s" }
  route "web" { listen = ":8080" }
  rollout { bake = "0s" }
}
