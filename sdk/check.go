package sdk

import "context"

// WorkloadChecker is an optional part of a Compute driver, declared as CapCheck. With it, "instar plan" and "instar
// apply" refuse values that the schema allows but Create would refuse, such as an unknown machine type.
type WorkloadChecker interface {
	// CheckWorkload creates nothing. spec has only Service, Project, Artifact, Config, Ports, Resources, Checks, Overlaps,
	// and Hosts with examples of addresses. InvalidConfig refuses the declaration, and other errors are ignored. It is
	// refused if every target that could run it refuses it.
	CheckWorkload(ctx context.Context, spec InstanceSpec) error
}
