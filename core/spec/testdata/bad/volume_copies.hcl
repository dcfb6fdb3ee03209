service "many" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 6
  }
}

service "mode" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
    failover = "yes"
  }
}

service "alone" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    failover = "auto"
  }
}

service "fast" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
    copy_every = "10ms"
  }
}

service "slow" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
    copy_every = "1m"
  }
}

service "source" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
    source = "/srv/data"
  }
}

service "borrower" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
    from = "many"
  }
}

service "differ" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
  }
  volume "log" {
    path = "log"
  }
}

service "pinned" {
  compute "process" { command = ["/bin/db"] }
  volume "data" {
    path = "data"
    copies = 2
  }
  volume "log" {
    path = "log"
    source = "/srv/log"
  }
}
