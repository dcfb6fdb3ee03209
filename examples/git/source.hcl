# Makes a cluster follow a Git repository with the content of the directory repository/. See docs/services/git.md.
#
#   go build -o /srv/releases/hello ./examples/hello     # on every voter
#   instar secret set git-token < TOKEN_FILE
#   instar secret set git-webhook < WEBHOOK_SECRET_FILE
#   instar source apply examples/git/source.hcl -var url=https://github.com/OWNER/infra.git
#   curl http://127.0.0.1:8000/
#
# Then change the greeting in clusters/prod.hcl, and push.

variable "url" {
  type = string
}

variable "cluster" {
  type    = string
  default = "prod"
}

variable "ca" {
  type        = string
  default     = null
  description = "the certificate authority of a private server, in PEM"
}

source "git" "infra" {
  url       = var.url
  ca        = var.ca
  path      = "services"
  var_files = ["clusters/${var.cluster}.hcl"]
  services  = ["hello"]
  prune     = true

  credentials    = "git-token"
  webhook_secret = "git-webhook"

  forge "github" {}
}
