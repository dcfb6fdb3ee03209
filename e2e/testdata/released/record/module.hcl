module "db" {
  source  = "./modules/postgres"
  serve   = "pg"
  archive = true
  ensembles = {
    pg = { postgres = 17 }
  }
  parameters = { work_mem = "8MB" }
}
