# A node for site.hcl. It needs root and a running libvirtd.
data_dir = "/tmp/instar"

compute "libvirt" "local" {}
traffic "proxy" "local" {}
