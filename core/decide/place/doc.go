// Package place decides which compute target gets an instance. It is pure: a Ledger has all existing instances, and
// finds places for new ones.
//
// A target must be healthy, fit the revision (driver, target, constraints), belong to a node that takes new instances,
// and have room. Among these, the order is:
//
//  1. for each attribute to spread over, the value with the fewest instances of the revision
//  2. the node with the fewest instances of the revision
//  3. the target with the largest free share of CPU or memory, whichever is smaller
//  4. the target with the fewest instances
//
// Resources are reserved from the record of an instance to its end. A request of 0 reserves nothing, and a target with
// unknown capacity has no limit.
package place
