# The shop in a Debian image, for the second chapter of `make demo-patching`. No fixed image is published, so the patch
# derives one: see docs/operation/derived-images.md.

variable "image" {
  type        = string
  default     = "instar.invalid/shop:1"
  description = "an image with the shop in /shop"
}

variable "listen" {
  type        = string
  default     = "127.0.0.1:8080"
  description = "where customers find the shop"
}

service "shop" {
  count = 2

  artifact {
    source = var.image
  }

  compute "docker" {
    command = ["/shop", ":8080"]
  }

  port "http" {
    number = 8080
  }

  health "http" {
    path        = "/"
    interval    = "500ms"
    healthy_for = "1s"
  }

  route "shop" {
    driver = "proxy"
    listen = var.listen
  }

  patch {
    derive = true
  }

  rollout {
    bake          = "5s"
    keep_previous = "5s"
  }
}
