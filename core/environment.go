package core

import (
	"fmt"
	"slices"
	"time"
)

// KindEnvironment is the kind of an Environment, by name.
const KindEnvironment Kind = "environment"

// Environment is a set of services whose new revisions get the traffic in one transaction. It is stored under its name.
type Environment struct {
	Format   int      `json:"format"`
	Name     string   `json:"name"`
	Services []string `json:"services"` // sorted; a service belongs to at most one environment
	// Rollouts is the number of the newest rollout. The rollouts of services that belong to it name it in
	// Rollout.Environment.
	Rollouts int       `json:"rollouts"`
	Created  time.Time `json:"created"`
	// PreviewHost is a host name whose requests go to the new revisions while they are verified, and at other times to
	// those that serve.
	PreviewHost string `json:"preview_host,omitempty"`
	// CopyOf is the environment of which this one is a copy; empty: of none. Until is when it is removed with its
	// services; zero: never.
	CopyOf string    `json:"copy_of,omitempty"`
	Until  time.Time `json:"until,omitzero"`
	// Own are the services of a copy that do not switch with it, such as its database, sorted. They are removed with
	// it. Since level 8.
	Own []string `json:"own,omitempty"`
	// Shared are the services outside a copy that its tasks may use, and such secrets as "secret.NAME", sorted.
	Shared []string `json:"shared,omitempty"`
}

// AllServices returns the services of the environment, and those that a copy has besides them.
func (e *Environment) AllServices() []string { return slices.Concat(e.Services, e.Own) }

// PreviewRouteName is the name of the route that shows new revisions at the preview host. The dot makes it different
// from all declared names.
func PreviewRouteName(route string) string { return "preview." + route }

// DeclaredEnvironment is one declared environment.
type DeclaredEnvironment struct {
	Name        string   `json:"name"`
	Services    []string `json:"services"`
	PreviewHost string   `json:"preview_host,omitempty"`
}

// EnvironmentRollout says to which rollout of an environment the rollout of a service belongs. All rollouts of services
// with the same name and number pass the common points together.
type EnvironmentRollout struct {
	Name   string `json:"name"`
	Number int    `json:"number"` // from 1, per environment
	// Reached is the newest common point that this rollout has reached, and Passed the newest that all have reached.
	Reached CommonPoint `json:"reached,omitempty"`
	Passed  CommonPoint `json:"passed,omitempty"`
	// Back: all rollouts of the environment roll back now, in one transaction.
	Back bool `json:"back,omitempty"`
}

// ID is the name of the environment's rollout: "shop/3".
func (e *EnvironmentRollout) ID() string { return fmt.Sprintf("%s/%d", e.Name, e.Number) }

// IsWaiting reports whether the rollout waits for others at a common point.
func (e *EnvironmentRollout) IsWaiting() bool { return e != nil && e.Reached > e.Passed }

// CommonPoint is a point of a rollout at which it waits for the other services of its environment. Numbers have gaps
// and only grow.
type CommonPoint int

// The common points.
const (
	PointHealthy  CommonPoint = 10 // all instances are healthy; after it, tasks and smoke checks run
	PointVerified CommonPoint = 20 // everything is verified; after it, people can approve
	PointApproved CommonPoint = 25 // no service waits for an approval; after it, canary steps begin
	PointReady    CommonPoint = 30 // nothing is left to do before the switch, which is one transaction
	PointBaked    CommonPoint = 40 // the bake is over; after it, the old revisions may end
)

var commonPoints = phaseNames[CommonPoint]{
	PointHealthy: "healthy", PointVerified: "verified", PointApproved: "approved", PointReady: "ready",
	PointBaked: "baked",
}

// String is the point's name.
func (p CommonPoint) String() string { return commonPoints.name(p) }

// MarshalText implements encoding.TextMarshaler.
func (p CommonPoint) MarshalText() ([]byte, error) { return commonPoints.marshal(p) }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *CommonPoint) UnmarshalText(text []byte) error { return commonPoints.unmarshal(text, p) }

// Next returns the point after p; 0: there is none.
func (p CommonPoint) Next() CommonPoint {
	for _, next := range []CommonPoint{PointHealthy, PointVerified, PointApproved, PointReady, PointBaked} {
		if next > p {
			return next
		}
	}
	return 0
}

// EnvironmentPlan is what applying would do with an environment.
type EnvironmentPlan struct {
	Environment string `json:"environment"`
	Action      Action `json:"action"` // none, create or update
	// Switches are the services whose new revisions get the traffic in one transaction, sorted. Empty: none changes.
	Switches []string `json:"switches,omitempty"`
	// Stays are the services that do not change: they serve the old revisions and the new ones.
	Stays []string `json:"stays,omitempty"`
	Diff  []Diff   `json:"diff,omitempty"`
	// Warnings are about effects on other services, such as requests that the preview host takes from them.
	Warnings []string `json:"warnings,omitempty"`
}

// EnvironmentView is an environment with the state of its newest rollout.
type EnvironmentView struct {
	Environment Environment `json:"environment"`
	// Rollouts are the newest rollouts of the services that belong to the newest rollout of the environment, sorted by
	// service.
	Rollouts []Rollout `json:"rollouts,omitempty"`
	// Active has the revision of each service that has the traffic.
	Active map[string]int `json:"active,omitempty"`
}

// EnvironmentCopy describes a copy of an environment.
type EnvironmentCopy struct {
	As string `json:"as"` // its name, with which the names of its services and routes begin
	// TTL is how long it lives from now on. 0: a new copy lives until it is removed, and one that exists keeps its end.
	TTL Duration `json:"ttl,omitempty"`
	// Forever removes the end of a copy that exists.
	Forever bool `json:"forever,omitempty"`
	// Host is the host name of its HTTP routes. Empty: that of each route with the name of the copy before it.
	Host string `json:"host,omitempty"`
	// Count is the number of instances of each service; 0: 1.
	Count int `json:"count,omitempty"`
	// Outside says what the copy does with services outside the environment; nil: it calls them, and its tasks must not.
	Outside *CopyOutside `json:"outside,omitempty"`
	// Update gives a copy that exists the revisions that serve in the original. Without it, its services stay as they are.
	Update bool `json:"update,omitempty"`
	// WithData fills its volumes from the newest snapshots of the original's. Since level 10.
	WithData bool `json:"with_data,omitempty"`
	// Plan returns the plan, and changes nothing.
	Plan bool `json:"plan,omitempty"`
}

// CopyOutside names services outside an environment. A copy that exists keeps those that were named before.
type CopyOutside struct {
	With  []string `json:"with,omitempty"`  // are copied, too, with new volumes
	Share []string `json:"share,omitempty"` // may be used by tasks of the copy; "secret.NAME" is a secret
}
