# A web page on two EC2 machines in two zones. docs/drivers/ec2.md says what the node needs.

variable "text" { default = "hello" }

config "page" {
  data = "${var.text}\n"
}

service "site" {
  count = 2

  artifact { source = "image:amazon/al2023-ami-2023.*-x86_64" }

  compute "ec2" {
    instance_types = ["t3.micro", "t3a.micro"]
    market         = "spot_first"
    # hostname -I prints the private address of the machine.
    command = ["sh", "-c", "set -- $(hostname -I); exec python3 -m http.server --bind $1 --directory srv/site ${port.http}"]
  }

  mount "config" {
    config = "page"
    path   = "srv/site/index.html"
  }

  port "http" { number = 8000 }
  health "http" { port = "http" }

  route "site" { listen = "127.0.0.1:8080" }

  rollout {
    bake              = "5s"
    progress_deadline = "10m"
  }
}
