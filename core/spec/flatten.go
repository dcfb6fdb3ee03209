package spec

import (
	"regexp"
	"strconv"

	"github.com/instarhq/instar/core"
)

// leaf is one attribute of a flattened spec.
type leaf struct {
	section     section
	path, value string
}

// section is a part of a spec, in the order in which differences are listed.
type section int

const (
	sectionArtifact section = iota
	sectionDriver
	sectionCompute
	sectionPort
	sectionResources
	sectionEnv
	sectionMount
	sectionHealth
	sectionRoute
	sectionRollout
	sectionGrace
	sectionPlacement
	sectionMetrics
	sectionTask
	sectionNeighbours
	sectionScale // of the service, not of its revisions
	sectionPatch // likewise
)

// flattener lists the attributes of a spec.
type flattener struct {
	section section
	leaves  []leaf
}

func flatten(s *core.Spec) []leaf {
	if s == nil {
		return nil
	}
	f := &flattener{}
	for _, part := range []struct {
		section section
		list    func(*core.Spec)
	}{
		{sectionArtifact, f.artifact},
		{sectionDriver, f.driver},
		{sectionCompute, func(s *core.Spec) { f.config("compute", s.Compute.Config) }},
		{sectionPort, func(s *core.Spec) {
			if s.EveryNode {
				f.word("instances", core.InstancesEveryNode)
			}
			f.word("node_pool", when(s.NodePool, "true"))
			if s.Single {
				f.word("instances", core.InstancesSingle)
			}
		}},
		{sectionPort, f.ports},
		{sectionResources, f.resources},
		{sectionEnv, f.env},
		{sectionEnv, f.secrets},
		{sectionMount, f.mounts},
		{sectionMount, f.secretMounts},
		{sectionMount, f.volumes},
		{sectionHealth, f.health},
		{sectionHealth, f.ensemble},
		{sectionRoute, f.routes},
		{sectionRollout, f.rollout},
		{sectionGrace, func(s *core.Spec) { f.duration("grace", s.Grace) }},
		{sectionPlacement, f.placement},
		{sectionMetrics, f.metrics},
		{sectionTask, f.tasks},
		{sectionNeighbours, f.neighbours},
	} {
		f.section = part.section
		part.list(s)
	}
	return f.leaves
}

func (f *flattener) add(path, value string) {
	f.leaves = append(f.leaves, leaf{f.section, path, value})
}

// word adds a value unless it is empty.
func (f *flattener) word(path, value string) {
	if value != "" {
		f.add(path, value)
	}
}

func (f *flattener) number(path string, n int64) {
	if n != 0 {
		f.add(path, strconv.FormatInt(n, 10))
	}
}

// duration adds a duration unless it is 0.
func (f *flattener) duration(path string, d core.Duration) {
	if d != 0 {
		f.add(path, d.String())
	}
}

var plainStep = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]*$`)

// step formats a name as a part of a path.
func step(name string) string {
	if plainStep.MatchString(name) {
		return "." + name
	}
	return "[" + quote(name) + "]"
}

func quote(s string) string {
	data, err := encodeJSON(s)
	if err != nil {
		return strconv.Quote(s)
	}
	return string(data)
}

// quoted is like quote, but returns an empty string for an empty one.
func quoted(s string) string {
	if s == "" {
		return ""
	}
	return quote(s)
}
