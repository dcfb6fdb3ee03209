# A web server in a virtual machine. make-image makes its image; docs/drivers/libvirt.md has the commands.

variable "text" { default = "hello" }

config "page" { data = "${var.text}\n" }

service "site" {
  artifact { source = "/tmp/site-image" }

  compute "libvirt" {
    command     = ["httpd", "-f", "-p", "${port.http}", "-h", "/srv"]
    kernel_args = "quiet"
  }

  resources { memory = "160MiB" }

  mount "config" {
    config = "page"
    path   = "srv/index.html"
  }

  port "http" {}

  health "http" {
    interval    = "1s"
    timeout     = "5s"
    healthy_for = "1s"
  }

  route "site" { listen = "127.0.0.1:8080" }
  rollout { bake = "1s" }
}
