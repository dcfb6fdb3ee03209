// Package terraform is the compute driver whose instances are applications of Terraform or OpenTofu modules. So
// everything that has a provider can be replaced blue-green: a change is a new application, and the old one is
// destroyed.
//
// A module is applied once for each instance, with a state of its own. Terraform runs in a process beside the driver
// (job.go), which goes on if the driver ends.
package terraform
