service "both" {
  compute "process" { command = ["./shop"] }
  artifact {
    build {
      dockerfile = "Dockerfile.prod"
      dockerfile_inline = "FROM scratch"
    }
  }
}

service "secrets" {
  compute "process" { command = ["./shop"] }
  artifact {
    build {
      secret "npm" {}
      secret "key" {
        file = "key.pem"
        env  = "KEY"
      }
    }
  }
}
