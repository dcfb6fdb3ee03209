locals {
  url    = "pg://app:${secret.pw}@db"
  args   = ["./web", local.url]
  host   = service.db.host
  env    = { ADMIN = port.admin }
  hashed = sha256(local.url)
  ports  = service.db.ports
}

service "web" {
  artifact { source = local.host }
  compute "process" { command = local.args }
  env = local.env
}
