package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// IsInProject reports whether a service has instances in a project, or soon may.
func IsInProject(r state.Reader, service, project string) bool {
	return usesSpec(r, service, func(s *core.Spec) bool { return s.Project == project })
}

// ProjectMembers returns the services that are in a project, sorted.
func ProjectMembers(r state.Reader, project string) (members []string) {
	for name := range state.Services.All(r) {
		if IsInProject(r, name, project) {
			members = append(members, name)
		}
	}
	slices.Sort(members)
	return members
}
