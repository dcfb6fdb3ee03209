config "site" {
  data = "upstream ${service.api.address}"
}

service "web" {
  compute "process" {
    command = ["./web", service.api, service.api.name, service.Api.url]
  }
  port "http" {}
  env = {
    API    = upper(service.api.url)
    SHARED = service
  }
  allow_from = ["no such name"]
  depends_on = ["web"]
  resources {
    memory = service.api.address
  }
}
