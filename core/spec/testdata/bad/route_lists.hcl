service "web" {
  compute "process" { command = ["./web"] }
  port "http" {}
  health "tcp" {}
  route "r0" {
    listen = ":8000"

    allow = []
  }
  route "r1" {
    listen = ":8001"

    hosts = []
  }
  route "r2" {
    listen = ":8002"

    host  = "a.example"
    hosts = ["b.example"]
  }
  route "r3" {
    listen = ":8003"

    hosts = ["a.example"]
    redirect {
      host = "b.example"
      to   = "/x"
    }
  }
}
