// Package secrets stores the keys that encrypt the values of secrets, and gives each node the values for its instances.
// See DESIGN.md.
package secrets
