service "db" {
  count = 1

  artifact {
    source   = "/srv/db.tgz"
    checksum = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
  }

  compute "docker" {}

  port "sql" {}

  volume "data" {
    path           = "data"
    snapshot       = true
    keep_snapshots = 2
    snapshot_by    = "restart"
    copies         = 2
    failover       = "auto"
    copy_every     = "5s"
    max_loss       = "2m"
  }

  health "tcp" {
    allow_loopback = true
  }

  route "sql" {
    listen         = ":5432"
    protocol       = "tcp"
    proxy_protocol = 2
  }

  rollout {
    hold           = "2m"
    start_deadline = "5m"
  }
}
service "lenient" {
  project      = "shop"
  in_order     = true
  may_complete = true

  compute "process" {
    command = ["./work"]
  }

  port "work" {}

  resources {
    limits_only = true
  }

  volume "uploads" {
    path       = "uploads"
    source     = "engine:uploads"
    shared     = true
    local      = true
    must_exist = true
  }

  health "tcp" {
    allow_closed   = true
    keep_unhealthy = true
  }
}
service "once" {
  instances = "single"

  compute "docker" {}

  port "sql" {
    number = 5432
    direct = true
  }
}
service "watch" {
  instances = "every_node"

  compute "process" {
    command = ["/bin/true"]
  }
}
service "web" {
  grace      = "1m"
  project    = "shop"
  depends_on = ["db"]
  allow_from = []

  names = {
    db = "db"
  }

  artifact {
    source = "https://example.com/web-1.4.0.tgz"
  }

  compute "process" {
    target  = "local"
    command = ["./web", "${instance.id}"]
    limits = [{
      name = "a"
    }]
    nice = 3
  }

  port "admin" {}

  port "http" {
    number    = 8080
    called_at = 80
    early     = true
    prefer    = "node"
    http      = true
  }

  resources {
    cpu    = "500m"
    memory = "64MiB"
  }

  env = {
    DB  = "http://${service.db.address}"
    KEY = "${secret["2fa"]}"
  }

  mount "config" {
    config = "site"
    path   = "site.conf"
    mode   = "0400"
  }

  mount "secret" {
    secret = "pw"
    path   = "pw"
    mode   = "0440"
  }

  volume "files" {
    path      = "files"
    source    = "/srv/files"
    read_only = true
    shared    = true
  }

  health "http" {
    port        = "http"
    path        = "/ok"
    status      = [200]
    interval    = "1s"
    timeout     = "1s"
    healthy_for = "2s"
    failures    = 5

    headers = {
      Host = "a"
    }
  }

  health "command" {
    command = ["./check", "${port.admin}"]
  }

  route "admin" {
    target       = "edge"
    listen       = ":8443"
    host         = "admin.example.com"
    path         = "/admin"
    port         = "admin"
    allow        = ["10.0.0.0/8"]
    strip_prefix = "/admin"

    request_headers = {
      X-A = "1"
    }

    response_headers = {
      Server = ""
    }

    rate_limit {
      requests = 5
      per      = "1m"
    }

    basic_auth {
      secret = "users"
      realm  = "Staff"
    }

    forward_auth {
      url          = "http://127.0.0.1:9000/auth"
      copy_headers = ["X-User"]
    }

    pages {
      bad_gateway = "a"
      unavailable = "b"
      maintenance = "c"
    }

    tls {
      certificate = "/c.pem"
      key         = "/k.pem"
    }
  }

  route "web" {
    listen   = ":443"
    hosts    = ["z.example.com", "a.example.com"]
    port     = "http"
    drain    = "5s"
    prefer   = "node"
    compress = true

    redirect {
      host  = "a.example.com"
      path  = "/shop/app"
      exact = true
      to    = "/shop/app/"
    }

    redirect {
      host   = "a.example.com"
      path   = "/old"
      to     = "/new"
      status = 302
    }

    tls {
      acme          = "ops@example.com"
      redirect_from = ":80"
    }

    config {
      max_body = 5
    }
  }

  rollout {
    strategy          = "canary"
    bake              = "1m"
    keep_previous     = "2h"
    progress_deadline = "5m"
    max_error_rate    = 0.05
    sticky            = "1h"
    max_age           = "720h"

    smoke {
      route    = "web"
      method   = "POST"
      path     = "/s"
      status   = [201]
      contains = "ok"
      timeout  = "1s"
    }

    step {
      weight = 5
      pause  = "1m"

      analysis {}
    }

    step {
      weight = 50
      pause  = "manual"

      approval {}
    }

    analysis {
      errors       = 0.007
      latency      = "150%"
      cpu          = "off"
      requests     = 10
      without_data = "pause"

      query "a" {
        query  = "up"
        source = "prom"
        above  = 1.5
      }

      query "b" {
        query = "up"
        below = 1
      }
    }

    approval {
      by         = 2
      within     = "1h"
      not_author = true
      from       = ["token:a", "token:b"]
    }
  }

  constraint {
    attribute = "node.labels.disk"
    value     = "ssd"
  }

  constraint {
    attribute = "node.labels.rack"
    operator  = "in"
    values    = ["a", "b"]
  }

  spread {
    attribute = "node.labels.rack"
  }

  metrics {
    port = "admin"
    path = "/m"
  }

  task "migrate" {
    when    = "before_switch"
    command = ["./migrate"]
    timeout = "5m"
    retries = 2
  }

  task "report" {
    schedule = "0 3 * * *"
    zone     = "Asia/Seoul"
    overlap  = "wait"
  }

  scale {
    min       = 0
    max       = 9
    tolerance = "20%"
    warm_up   = "1m"

    target "cpu" {
      value = "70%"
    }

    target "queue" {
      query   = "jobs"
      source  = "prom"
      average = true
      value   = 5
    }

    target "requests" {
      value = 10
    }

    step "idle" {
      measure = "in_flight"
      below   = 1
    }

    step "slow" {
      measure = "latency"
      above   = "250ms"
      change  = "50%"
    }

    schedule "day" {
      from = "Mon-Fri 08:00"
      to   = "Mon-Fri 18:00"
      zone = "Asia/Seoul"
      min  = 2
      max  = 8
    }

    out {
      window = "1m"
      every  = "1m"
      most   = ["2"]
    }

    in {
      window = "0s"
    }

    hold {
      requests = 5
      timeout  = "10s"
    }
  }

  patch {
    follow  = "1.4.x"
    auto    = "high"
    derive  = true
    updates = "release"
    min_age = "48h"

    window "night" {
      from = "Sat 01:00"
      to   = "Sat 05:00"
      zone = "Asia/Seoul"
    }
  }
}

config "site" {
  data = <<EOT
listen ${port.http}
db ${service.db.ports.sql} ${secret.pw}
home $${HOME}
EOT
}
service "worker" {
  count = 2

  compute "docker" {}

  volume "media" {
    path = "media"
    from = "store"
  }

  rollout {
    strategy        = "rolling"
    max_error_rate  = 0
    max_surge       = "1"
    max_unavailable = "10%"
  }

  scale {
    min  = 1
    max  = 3
    mode = "observe"

    target "cpu" {
      value = "50%"
    }
  }
}
service "workers" {
  node_pool = true

  artifact {
    source = "/srv/machine"
  }

  compute "process" {
    command = ["boot"]
  }

  scale {
    min = 1
    max = 3

    target "fit" {}
  }
}
service "zoo" {
  compute "process" {
    command = ["zoo"]
  }

  port "api" {}

  volume "data" {
    path = "data"
  }

  ensemble {
    size           = 3
    allow_together = true
    backup_from    = "standby"

    ready "command" {
      command  = ["check", "${port.api}"]
      interval = "5s"
    }

    primary "http" {
      path = "/primary"
    }
  }

  task "save" {
    on      = "standby"
    command = ["save"]
  }
}
