// Package agent makes a node match the desired state in the store: it creates and destroys instances, checks their
// health, applies routes, runs smoke checks, and reports the results. It stores nothing itself, so a crash loses
// nothing. See DESIGN.md.
package agent
