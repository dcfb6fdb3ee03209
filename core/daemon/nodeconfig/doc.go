// Package nodeconfig reads the configuration of a node, the argument of instard -config FILE|DIR. schema.go has its
// blocks and attributes, from which docs/reference/configuration.md is generated.
//
// The blocks compute, traffic and metrics configure targets; their bodies belong to the drivers and are
// decoded against the drivers' schemas once those are known.
package nodeconfig
