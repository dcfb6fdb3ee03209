# Clients call the container front, which calls the process web, which calls PostgreSQL.

variable "postgres" { type = string } # the folder with its programs
variable "release" { default = "1" }

service "db" {
  grace = "2m"
  compute "process" {
    stop_signal = "SIGINT"
    command = ["sh", "-ec", <<-EOT
      if [ ! -e data/pg ]; then
        initdb -D data/pg -U postgres -A trust --no-sync
        echo 'create table rows (id serial, text text)' | postgres --single -D data/pg postgres
        sync
      fi
      exec postgres -D data/pg -h 127.0.0.1 -p ${port.db} -k '' -c shared_buffers=16MB 2>>data/log
    EOT
    ]
  }
  env = { PATH = "${var.postgres}:/usr/bin" }
  port "db" {}
  health "tcp" {
    interval = "2s"
    timeout  = "1m"
  }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
}

service "web" {
  count      = 2
  grace      = "2m"
  depends_on = ["db"]
  artifact { source = "/opt/clerk/clerk" }
  compute "process" {
    stop_signal = "SIGUSR1"
    command     = ["./clerk", "-name", "web", "-listen", "127.0.0.1:${port.http}", "-database", service.db.address]
  }
  env = { RELEASE = var.release }
  port "http" {}
  health "http" {
    path        = "/health"
    interval    = "1s"
    timeout     = "1m"
    healthy_for = "1s"
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}

service "front" {
  grace      = "2m"
  depends_on = ["web"]
  artifact { source = "clerk:1" }
  compute "docker" {
    stop_signal = "SIGUSR1"
    command     = ["/clerk", "-name", "front", "-listen", ":${port.http}", "-next", service.web.address]
  }
  env = { RELEASE = var.release }
  port "http" { number = 8080 }
  health "http" {
    path        = "/health"
    interval    = "1s"
    timeout     = "1m"
    healthy_for = "1s"
  }
  route "front" { listen = ":8080" }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}

# It ignores its signal, so it must be killed after its grace.
service "stubborn" {
  grace = "2s"
  compute "process" { command = ["sh", "-c", "trap '' TERM; exec sleep infinity"] }
  rollout { bake = "0s" }
}
