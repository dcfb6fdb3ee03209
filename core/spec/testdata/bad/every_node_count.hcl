service "counted" {
  instances = "every_node"
  count     = 3
  compute "process" { command = ["x"] }
}
