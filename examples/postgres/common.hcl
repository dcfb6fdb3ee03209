# PostgreSQL that loses no acknowledged write with a machine. The guide is docs/data/postgres.md.
# Each of the other files can be applied with this one alone.

locals {
  archive   = false  # whether the databases archive to the place in the secret pg-archive
  ensembles = ["pg"] # each has a file of its name; ./new-ensemble adds one
}

secret "pg-key" { services = concat(["etcd", "db"], local.ensembles) } # a key and its certificate, which all share
secret "pg-archive" { services = local.ensembles }                     # the place and the password of the archive
secret "pg-password" { services = ["db"] }                             # of the role app

variable "recovery" {
  description = "what a new ensemble recovers; ./recover sets it"
  type        = string
  default     = null
}

variable "copy_from" {
  description = "the ensemble that the task copy reads"
  type        = string
  default     = ""
}

locals {
  curl = "curl -fsS --cacert key.pem --cert key.pem --connect-to ::$LISTEN: https://localhost"
  env = {
    LISTEN = instance.node_address
    PATH   = "/usr/lib/postgresql/17/bin:/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin"
    PGUSER = "postgres", PGSSLMODE = "verify-ca", PGSSLROOTCERT = "key.pem", PGSSLCERT = "key.pem", PGSSLKEY = "key.pem"
  }

  # A standby is ready if it has caught up, and if Patroni has chosen a successor for the primary.
  api   = "${local.curl}:$INSTAR_PORT_API"
  ready = <<-EOT
    ${local.api}/primary 2>/dev/null || { ${local.api}/replica?lag=16MB >/dev/null && ${local.api}/cluster | grep -q sync_standby &&
      psql -h $LISTEN -p $INSTAR_PORT_SQL -Atc 'select status from pg_stat_wal_receiver' | grep -qx streaming; }
  EOT
}
