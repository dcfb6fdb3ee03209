// Package ec2 is the compute driver for Amazon EC2. In this package an instance is instar's, and a machine is the EC2
// instance that runs it.
//
// The tags of a machine have everything that the driver needs, so any node can manage it. The state directory has only
// the destroyed ids, and the launches whose machine EC2 has not listed yet.
//
// All reads of machines go through the inventory, which hides EC2's eventual consistency. Create checks the workload
// (request.go), writes a script for cloud-init (boot.go), chooses a subnet and a type (placement.go), and launches the
// machine at most once (create.go).
package ec2
