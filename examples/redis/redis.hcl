# Redis with Sentinel on three machines. The guide is docs/data/ensembles.md.

secret "redis-password" { services = ["redis"] }

locals {
  replication = "redis-cli -h $LISTEN -p $INSTAR_PORT_REDIS info replication"
  sentinel    = "redis-cli -h $LISTEN -p $INSTAR_PORT_SENTINEL"
}

service "redis" {
  env = { LISTEN = instance.node_address, REDISCLI_AUTH = secret.redis-password }
  compute "process" { command = ["bash", "-ec", file("redis.sh")] }
  volume "data" { path = "data" }
  grace = "30s"
  rollout { bake = "5s" }

  port "redis" {
    called_at = 6379
    direct    = true
  }
  port "sentinel" {
    called_at = 26379
    direct    = true
  }

  ensemble {
    size = 3
    primary "command" { command = ["sh", "-c", "${local.replication} | grep -q role:master"] }
    ready "command" {
      timeout = "10s"
      command = ["sh", "-ec", <<-EOT
        ${local.replication} | grep -qE 'state=online|master_link_status:up'
        ${local.sentinel} info sentinel | grep -q 'status=ok.*slaves=2,sentinels=[3-9]'
      EOT
      ]
    }
  }
}
