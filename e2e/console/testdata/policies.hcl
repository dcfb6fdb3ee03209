policy "redundant" {
  level = "warn"
  rule "instances" { least = 2 }
}

policy "own-images" {
  level   = "deny"
  applies = "service.compute.driver == 'docker'"
  require = "service.artifact.registry == 'registry.example'"
  message = "images come from registry.example"
}
