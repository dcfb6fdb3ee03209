service "shop-web" {
  rollout { bake = "0s" }
}

service "shop-db" {
  rollout { bake = "0s" }
}
