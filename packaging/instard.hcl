# Configuration of instard. The daemon reads this file at its start: systemctl restart instard, which
# touches neither drivers nor instances.

data_dir = "/var/lib/instar"

# Drivers are found in these folders, in plugins of the data directory, and beside instard itself. A driver's
# binary is called instar-KIND-NAME. `instar driver verify BINARY` checks one before you trust it, and
# `instar driver install BINARY` puts it in its place.
# plugin_dirs = ["/usr/local/lib/instar"]

# The name of a new cluster, and of this node. The default name of a node is the host name.
cluster = "main"

# node {
#   name   = "n1"
#   labels = { rack = "a" }
# }

# A cluster of several nodes: docs/cluster.md. Without this block the node is standalone.
# cluster {
#   listen = "10.0.0.1:4748"         # for other members, which must reach it
# }

api {
  socket = "/run/instar/instar.sock" # for the local administrator; where the client looks first
  # listen = "10.0.0.1:4747"         # HTTPS with the cluster's CA; without a cluster block loopback only, and no TLS
}

# Users of the console and of `instar login -sso` sign in with your identity provider: docs/sign-in.md.
# sso {
#   issuer             = "https://id.example.com/realms/staff"
#   client_id          = "instar"
#   client_secret_file = "/etc/instar/sso.secret"
#   role "viewer" {
#     groups = ["staff"]
#   }
# }

# telemetry {
#   listen = "127.0.0.1:9290"        # answers Prometheus without credentials (docs/observability.md)
# }

# The command with which `instar patch run -nodes` updates this machine: docs/patching.md has scripts.
# maintenance {
#   command = ["/usr/local/sbin/update-machine"]
#   timeout = "30m"
# }

# Directories of this node that services may name as sources of volumes, with all that is below them.
# volumes {
#   allow = ["/srv"]
# }

# Where certificates of routes come from, if not from Let's Encrypt: docs/certificates.md.
# acme {
#   directory = "https://ca.internal.example/acme/directory"
# }

log {
  level = "info"
}

# The targets: a driver, a name, and the attributes of the driver (`instar driver docs NAME`).

compute "process" "local" {}

traffic "proxy" "local" {}
