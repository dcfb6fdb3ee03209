# One node that uses the namespace instar of the cluster in ~/.kube/config.
# If that file has several contexts, add context = "NAME" to both targets.

data_dir = "/tmp/instar"

compute "kubernetes" "main" {}
traffic "kubernetes" "main" {}
