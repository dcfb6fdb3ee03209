# A Django application with PostgreSQL. A new version migrates the database before it gets traffic.
#
#   sudo apt-get install python3-django python3-psycopg2 gunicorn postgresql
#   sudo -u postgres psql -c "create role notes login password 'notes'" -c "create database notes owner notes"
#   instard -dev &
#   instar apply examples/django
#   curl http://127.0.0.1:8010/
#
# Then change a model, create the migration with `manage.py makemigrations`, and apply again. `instar task logs notes migrate`
# shows the output of the migration. If it fails, the old version keeps serving.

variable "title" {
  type    = string
  default = "Notes"
}

variable "listen" {
  type    = string
  default = "127.0.0.1:8010"
}

variable "database" {
  type        = string
  default     = "host=127.0.0.1 dbname=notes user=notes"
  description = "The connection string of PostgreSQL, as for psql."
}

variable "password" {
  type        = string
  sensitive   = true
  default     = "notes" # only for a first try; later use INSTAR_VAR_password=… instar apply examples/django
  description = "The password of the database user."
}

# Stored encrypted. A new password causes a rollout.
secret "notes" {
  services = ["notes"]
  value    = var.password
}

service "notes" {
  count = 2

  artifact {
    source = "./site"
  }

  compute "process" {
    command = ["/usr/bin/gunicorn", "notes.wsgi", "--bind", "127.0.0.1:${port.http}", "--workers", "2"]
  }

  port "http" {}

  env = {
    DATABASE   = var.database
    PGPASSWORD = secret.notes
    TITLE      = var.title
  }

  # This check runs before the migration, so it must pass with the old database schema.
  health "http" {
    path        = "/healthz"
    interval    = "500ms"
    healthy_for = "1s"
  }

  task "migrate" {
    when    = "before_switch"
    command = ["/usr/bin/python3", "manage.py", "migrate", "--no-input"]
    timeout = "10m"
  }

  # Deletes old notes every night.
  task "tidy" {
    schedule = "30 3 * * *"
    command  = ["/usr/bin/python3", "manage.py", "tidy"]
  }

  route "notes" {
    listen = var.listen
  }

  rollout {
    bake          = "5s"
    keep_previous = "5m"

    # A request to the new version, after the migration.
    smoke {
      path     = "/"
      contains = "Notes so far"
    }
  }
}
