service "web" {
  compute "process" { command = ["./web"] }
  names = { "db:5432" = "db", DB = "db", localhost = "db", "10.0.0.1" = "db", cache = "my_cache" }

  port "a" { called_at = 8080 }
  port "b" { number = 8080 }
  port "c" { called_at = 70000 }
}
