# A file of the provider in drift_test.go, and a resource that every plan would change.

terraform {
  required_providers {
    test = { source = "example.test/instar/test" }
  }
}

variable "paths" { type = map(string) }

resource "test_file" "all" {
  for_each = var.paths
  path     = each.value
  content  = "as declared"
}

resource "terraform_data" "restless" { input = uuid() }
