locals {
  prefix    = var.prefix == "" ? "" : "${trimsuffix(var.prefix, "-")}-"
  db        = "${local.prefix}db"
  etcd      = "${local.prefix}etcd"
  ensembles = { for name, entry in var.ensembles : "${local.prefix}${name}" => entry }

  key_secret      = "${local.prefix}pg-key"      # a key and its certificate, which all services share
  archive_secret  = "${local.prefix}pg-archive"  # the place and the password of the archive
  password_secret = "${local.prefix}pg-password" # of the role app

  images = var.image == null ? [] : [var.image]
  driver = var.image == null ? "process" : "docker"

  curl = "curl -fsS --cacert key.pem --cert key.pem --connect-to ::$LISTEN: https://localhost"
  env = {
    LISTEN = var.image == null ? instance.node_address : "0.0.0.0"
    PATH   = "/usr/lib/postgresql/17/bin:/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin"
    PGUSER = "postgres", PGSSLMODE = "verify-ca", PGSSLROOTCERT = "key.pem", PGSSLCERT = "key.pem", PGSSLKEY = "key.pem"

    ARCHIVE = var.archive, PYTHONDONTWRITEBYTECODE = 1, PYTHONUNBUFFERED = 1
  }

  db_files = ["account.py", "haproxy.cfg", "member.py"]
  member_files = [
    "account.py", "archive.py", "config.py", "dcs.json", "member.py", "origin.py", "patroni.sh", "probe.sh", "push.py",
    "recovery.py", "repository.py", "set.sh", "settings.py", "start.py", "trial.py", "wal.py",
  ]
  configs = { for name in distinct(concat(local.db_files, local.member_files)) : name => "${local.prefix}pg-${split(".", name)[0]}" }
}

dynamic "secret" {
  for_each = {
    (local.key_secret)      = concat([local.etcd, local.db], keys(local.ensembles))
    (local.archive_secret)  = keys(local.ensembles)
    (local.password_secret) = [local.db]
  }
  iterator = each
  labels   = [each.key]
  content { services = each.value }
}

dynamic "config" {
  for_each = local.configs
  labels   = [config.value]
  content { data = file(config.key) }
}

dynamic "config" {
  for_each = ["${local.prefix}pg-pgbackrest"]
  labels   = [config.value]
  content {
    data = "${file("pgbackrest.conf")}repo1-retention-full=${var.retention_days}\n\n${secret[local.archive_secret]}\n"
  }
}
