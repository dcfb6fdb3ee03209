service "web" {
  compute "process" { command = ["./web"] }
  port "http" {}
  route "web" { listen = ":8080" }

  rollout {
    strategy = "canary"
    analysis {
      errors       = "-5%"
      without_data = "promote"
      query "orders" { query = "sum(orders)" }
    }
    approval {
      within = "1s"
      by     = 2
      from   = ["ann"]
    }
    step {
      weight = 5
      analysis {
        errors  = "off"
        latency = "off"
        cpu     = "off"
      }
    }
  }
}
