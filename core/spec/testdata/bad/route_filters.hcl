service "web" {
  compute "process" { command = ["./web"] }
  port "http" {}
  health "tcp" {}
  route "r0" {
    listen = ":8000"

    hosts = ["a.example", "b.example"]
    allow = ["office"]
  }
  route "r1" {
    listen = ":8001"

    hosts = ["a.*.example"]
  }
  route "r2" {
    listen = ":8002"

    request_headers = { X-A = "a\r\nX-B: b" }
  }
  route "r3" {
    listen = ":8003"

    response_headers = { Content-Length = "1" }
  }
  route "r4" {
    listen = ":8004"

    redirect { to = "//other.example" }
  }
  route "r5" {
    listen = ":8005"

    redirect { to = "/new" }
  }
  route "r6" {
    listen = ":8006"

    path = "/a"
    strip_prefix = "/b"
  }
  route "r7" {
    listen = ":8007"

    proxy_protocol = 2
  }
  route "r8" {
    listen = ":8008"

    protocol = "tcp"
    compress = true
  }
  route "r9" {
    listen = ":8009"

    rate_limit { requests = 0 }
  }
  route "r10" {
    listen = ":8010"

    forward_auth { url = "auth:9091" }
  }
  route "r11" {
    listen = ":8011"

    pages { maintenance = join("", [for i in range(20) : format("%900s", "")]) }
  }
  route "r12" {
    listen = ":8012"

    host = "a.example"
    tls {
      acme = "ops@a.example"
      redirect_from = "80"
    }
  }
  route "r13" {
    listen = ":8013"

    basic_auth { secret = "users" }
  }
  rollout {
    smoke { route = "r13" }
  }
}
