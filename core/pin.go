package core

import "slices"

// A pinned call goes to one revision of a service, not to the one that has the traffic. The leader pins calls within an
// environment, so that a new revision calls new ones and an old revision calls old ones. Pins do not count when specs
// are compared.

// WithoutPins returns the spec as it was declared.
func (s *Spec) WithoutPins() Spec { return s.WithPins(nil) }

// WithPins returns the spec with calls that are pinned to the given revisions, by service.
func (s *Spec) WithPins(revisions map[string]int) Spec {
	pinned := *s
	pinned.Calls = slices.Clone(s.Calls)
	for i := range pinned.Calls {
		pinned.Calls[i].Revision = revisions[pinned.Calls[i].Service]
	}
	return pinned
}

// Pin returns the revision to which the calls of a service are pinned; 0: they go to the one that has the traffic.
func (s *Spec) Pin(service string) int {
	for i := range s.Calls {
		if s.Calls[i].Service == service {
			return s.Calls[i].Revision
		}
	}
	return 0
}
