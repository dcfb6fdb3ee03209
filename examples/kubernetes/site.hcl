# A web site in two Pods behind the Service site. See docs/drivers/kubernetes.md.

variable "image" {
  type    = string
  default = "busybox:1.37"
}

variable "text" {
  type    = string
  default = "hello"
}

config "page" {
  data = "${var.text}\n"
}

service "site" {
  count = 2

  artifact { source = var.image }

  compute "kubernetes" {
    command   = ["sh", "-c", "trap exit TERM; httpd -f -p ${port.http} -h /www & wait"]
    user      = 1000
    read_only = true
    cap_drop  = ["ALL"]
  }

  port "http" {}
  resources { memory = "64MiB" }

  mount "config" {
    config = "page"
    path   = "www/index.html"
  }

  health "http" { healthy_for = "1s" }

  route "site" {
    driver = "kubernetes"
    listen = "site.instar.svc:80"
    drain  = "5s"
  }

  rollout { bake = "1s" }
}
