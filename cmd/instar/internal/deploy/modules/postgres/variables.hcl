# PostgreSQL that loses no acknowledged write with a machine. The guide is docs/data/postgres.md in instar's manual.
# Do not edit this folder: `instar module get postgres` updates it only while it is unchanged.

variable "ensembles" {
  description = "the databases by name, such as { pg = { postgres = 17 } }"
  type        = map(map(string)) # an object type would drop a misspelt key without a word

  validation {
    condition = !contains(flatten([for entry in var.ensembles : [
      for key in keys(entry) : contains(["postgres", "recover", "to", "copy_from", "etcd_api"], key)
    ]]), false)
    error_message = "An entry can have only postgres, recover, to, copy_from and etcd_api."
  }
  validation {
    condition = !contains([
      for entry in var.ensembles : contains(formatlist("%d", range(15, 100)), lookup(entry, "postgres", ""))
    ], false)
    error_message = "Each entry needs a major version of 15 or later, such as postgres = 17."
  }
  validation {
    condition     = !contains([for entry in var.ensembles : contains(["2", "3"], lookup(entry, "etcd_api", "3"))], false)
    error_message = "etcd_api must be 2 or 3."
  }
  validation {
    condition     = !contains([for entry in var.ensembles : contains(keys(entry), "recover") == contains(keys(entry), "to")], false)
    error_message = "A recovery needs both recover and to, such as recover = \"pg\", to = \"2027-03-05T14:30:00Z\" or \"latest\"."
  }
  validation {
    condition = !contains([
      for name, entry in var.ensembles : contains([split("_", lookup(entry, "recover", ""))[0], lookup(entry, "copy_from", "")], name)
    ], true)
    error_message = "An ensemble cannot get its data from itself. Add an entry with a new name."
  }
  validation {
    condition     = !contains([for entry in var.ensembles : contains(keys(entry), "recover") && contains(keys(entry), "copy_from")], true)
    error_message = "An entry can have recover or copy_from, but not both."
  }
}

variable "serve" {
  description = "the entry of ensembles that the clients use"
  type        = string

  validation {
    condition     = contains(keys(var.ensembles), var.serve)
    error_message = "serve must name an entry of ensembles."
  }
}

variable "archive" {
  description = "whether the databases archive to the place in the secret pg-archive"
  type        = bool
  default     = false
}

variable "retention_days" {
  description = "how far a recovery can go back"
  type        = number
  default     = 14

  validation {
    condition     = var.retention_days >= 1 && floor(var.retention_days) == var.retention_days
    error_message = "It must be a whole number, and at least 1."
  }
}

variable "require_tls" {
  description = "whether PostgreSQL refuses the login of a client without TLS"
  type        = bool
  default     = false
}

variable "image" {
  description = "an image of this folder's Dockerfile; without it, the services are processes"
  type        = string
  default     = null
}

variable "parameters" {
  description = "settings of PostgreSQL, such as { shared_buffers = \"2GB\" }"
  type        = map(string)
  default     = {}

  validation {
    condition = !contains([for name in keys(var.parameters) : contains([
      "max_connections", "max_locks_per_transaction", "max_prepared_transactions", "max_worker_processes", "max_wal_senders",
      "max_replication_slots", "wal_level", "wal_keep_size", "wal_log_hints", "track_commit_timestamp",
    ], lower(name))], true)
    error_message = "Patroni keeps one of these settings in etcd, and would ignore it here. Use set.sh or patronictl edit-config: see docs/reference/postgres.md."
  }
  validation {
    condition = !contains([for name in keys(var.parameters) : contains([
      "archive_mode", "archive_command", "archive_library", "archive_timeout", "ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file",
      "listen_addresses", "port", "unix_socket_directories", "cluster_name", "hot_standby", "synchronous_standby_names",
    ], lower(name))], true)
    error_message = "The module itself sets the addresses, the keys, the standbys and the archiving of PostgreSQL."
  }
}

variable "prefix" {
  description = "begins the names of all services and secrets, for a second database: with \"shop\", db becomes shop-db"
  type        = string
  default     = ""
}
