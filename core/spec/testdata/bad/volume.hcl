service "db" {
  count = 2
  compute "process" { command = ["./db"] }
  volume "data" { path = "../data" }
  volume "empty" {
    path      = "empty"
    read_only = true
  }
  volume "host" {
    path   = "host"
    source = "srv/data"
    shared = true
  }
  volume "engine" {
    path   = "engine"
    source = "engine:../pgdata"
    shared = true
  }
  volume "again" {
    path   = "host"
    shared = true
  }
  volume "below" { path = "data2/below" }
  volume "data2" { path = "data2" }
  mount "config" {
    config = "db-conf"
    path   = "data2/db-conf"
  }
}

service "copied" {
  compute "process" { command = ["./db"] }
  volume "host" {
    path     = "host"
    source   = "/srv/data"
    snapshot = true
  }
  volume "many" {
    path     = "many"
    shared   = true
    snapshot = true
  }
  volume "none" {
    path           = "none"
    keep_snapshots = 5
  }
  volume "most" {
    path           = "most"
    snapshot       = true
    keep_snapshots = 1001
  }
  volume "way" {
    path        = "way"
    snapshot_by = "tasks"
  }
  volume "with" {
    path        = "with"
    source      = "/srv/with"
    snapshot_by = "freeze"
  }
  volume "x-id" {
    path = "x-id"
    from = "web/uploads"
  }
  volume "x-owner" {
    path        = "x-owner"
    from        = "web"
    snapshot_by = "freeze"
  }
  volume "x-source" {
    path   = "x-source"
    from   = "web"
    source = "/srv/x"
  }
}

config "db-conf" { data = "x" }
