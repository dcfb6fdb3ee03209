package core

import (
	"slices"
	"strconv"
)

// MaxEnsembleSize is the greatest number of members of an ensemble.
const MaxEnsembleSize = 9

// EnsembleSpec makes a service a member of an ensemble: a fixed group of services that replicate their data themselves.
// instar keeps the members on different nodes, and stops one at a time. All members have the same EnsembleSpec. Since
// level 12.
type EnsembleSpec struct {
	Name string `json:"name"` // of the whole; no service has it
	Size int    `json:"size"`
	// Ready are the probes that pass while a member has caught up. Without any, a healthy member is ready.
	Ready []HealthCheck `json:"ready,omitempty"`
	// Primary are the probes that pass on the member that must stop last. Without any, no member is the primary.
	Primary []HealthCheck `json:"primary,omitempty"`
	// AllowTogether lets members share a node if no other one can run them.
	AllowTogether bool `json:"allow_together,omitempty"`
	// BackupFrom lets a backup save one member with this role, whose data a restore gives to all. Since level 13.
	BackupFrom EnsembleRole `json:"backup_from,omitempty"`
}

// EnsembleRole selects ready members of an ensemble by their primary probes.
type EnsembleRole string

// The roles of members.
const (
	EnsemblePrimary EnsembleRole = "primary"
	EnsembleStandby EnsembleRole = "standby"
)

// Text names a member with the role: "the primary", "a standby".
func (r EnsembleRole) Text() string {
	if r == EnsemblePrimary {
		return "the primary"
	}
	return "a " + string(r)
}

// EnsembleMemberName returns the name of the service that is a member of an ensemble: "pg-1". Numbers begin at 1.
func EnsembleMemberName(ensemble string, number int) string {
	return ensemble + "-" + strconv.Itoa(number)
}

// Members returns the names of the members' services, sorted. e may be nil.
func (e *EnsembleSpec) Members() (services []string) {
	if e == nil {
		return nil
	}

	for i := range min(e.Size, MaxEnsembleSize) {
		services = append(services, EnsembleMemberName(e.Name, i+1))
	}
	return services
}

// Probes returns Ready and Primary. e may be nil.
func (e *EnsembleSpec) Probes() []HealthCheck {
	if e == nil {
		return nil
	}
	return slices.Concat(e.Ready, e.Primary)
}
