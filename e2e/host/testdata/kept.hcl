# PostgreSQL with a copy of its volume, behind a floating address.

variable "postgres" { type = string } # the folder with its programs
variable "ip" { type = string }

address "public" { ip = var.ip }

service "db" {
  grace = "2m"
  compute "process" {
    stop_signal = "SIGINT"
    command = ["sh", "-ec", <<-EOT
      if [ ! -e data/pg ]; then
        initdb -D data/pg -U postgres -A trust --no-sync --wal-segsize=1
        echo 'create table rows (id serial, text text)' | postgres --single -D data/pg postgres
        sync
      fi
      exec postgres -D data/pg -h 127.0.0.1 -p ${port.db} -k '' -c shared_buffers=16MB
    EOT
    ]
  }
  env = { PATH = "${var.postgres}:/usr/bin" }
  port "db" {}
  health "tcp" {
    interval = "2s"
    timeout  = "1m"
  }
  volume "data" {
    path   = "data"
    copies = 2
  }
  rollout { bake = "0s" }
}

service "web" {
  count      = 2
  depends_on = ["db"]
  artifact { source = "./web" }
  compute "process" {
    command = ["./web", "-listen", "127.0.0.1:${port.http}", "-database", service.db.address]
  }
  port "http" {}
  health "http" {
    path        = "/health"
    interval    = "2s"
    timeout     = "1m"
    healthy_for = "1s"
  }
  route "web" { listen = ":8080" }
  rollout { bake = "0s" }
}
