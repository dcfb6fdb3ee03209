# One node that launches machines in the default VPC, with its default security group.

data_dir = "/tmp/instar"

traffic "proxy" "local" {}

compute "ec2" "local" {
  region = "eu-central-1"
}
