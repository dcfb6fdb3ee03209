service "scaled" {
  instances = "every_node"
  compute "process" { command = ["x"] }
  volume "data" { path = "data" }
  rollout { max_surge = 1 }
}

service "doubled" {
  instances = "every_node"
  compute "process" { command = ["x"] }
  rollout { strategy = "blue_green" }
}
