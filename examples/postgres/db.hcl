# PostgreSQL on three machines. `instar module get postgres` writes the module; the guide is docs/data/postgres.md.
module "db" {
  source = "./modules/postgres"
  serve  = "pg"
  ensembles = {
    pg = { postgres = 17 }
  }
}
