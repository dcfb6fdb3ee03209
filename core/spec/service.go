package spec

import (
	"math"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var stringType = cty.String

var serviceSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{
		{Name: "count"},
		{Name: "instances"},
		{Name: "node_pool"},
		{Name: "env"},
		{Name: "grace"},
		{Name: "project"},
		{Name: "names"},
		{Name: "allow_from"},
		{Name: "in_order"},
		{Name: "may_complete"},
		{Name: "depends_on"},
		{Name: "start_without"},
	},
	Blocks: []hcl.BlockHeaderSchema{
		{Type: "artifact"},
		{Type: "compute", LabelNames: []string{"driver"}},
		{Type: "port", LabelNames: []string{"name"}},
		{Type: "resources"},
		{Type: "mount", LabelNames: []string{"type"}},
		{Type: "volume", LabelNames: []string{"name"}},
		{Type: "health", LabelNames: []string{"type"}},
		{Type: "route", LabelNames: []string{"name"}},
		{Type: "rollout"},
		{Type: "ensemble"},
		{Type: "constraint"},
		{Type: "spread"},
		{Type: "metrics"},
		{Type: "scale"},
		{Type: "patch"},
		{Type: "task", LabelNames: []string{"name"}},
	},
}

// serviceDecoder reads one service block.
type serviceDecoder struct {
	*fields
	name  string
	spec  *core.Spec
	ports []string
	// maxAge is in the rollout block, but belongs to the service.
	maxAge core.Duration
}

// service reads a service block into the set.
func (e *evaluation) service(block *hcl.Block) {
	name := block.Labels[0]
	if first, twice := e.places.exact(pathOf("service", name)); twice {
		e.duplicate("service", name, block.DefRange, first)
		return
	}
	d := core.Declared{Name: name}
	s := &serviceDecoder{fields: e.read(block, serviceSchema, "service", name), name: name, spec: &d.Spec}
	e.places.put(block.LabelRanges[0], "service", name, "name")
	const missing = math.MinInt32
	d.Count = int(s.integer("count", missing))
	if d.Count == missing {
		d.Count, d.KeepCount = defaultCount, true
	}
	d.Spec.Grace = s.duration("grace", defaultGrace, false)
	s.instances()
	d.Spec.NodePool = s.flag("node_pool")
	s.volumes(&d)
	d.StartWithout = s.texts("start_without")
	s.readPorts() // first: others refer to them
	s.artifact(&d)
	s.compute()
	s.env()
	s.resources()
	s.mounts()
	s.health()
	s.ensemble()
	s.routes()
	s.rollout(&d)
	s.placement()
	s.metrics()
	s.tasks()
	s.neighbours()
	s.scale(&d)
	s.patch(&d)
	e.set.Services = append(e.set.Services, d)
}

func (s *serviceDecoder) at(steps ...string) []string {
	return below(pathOf("service", s.name), steps...)
}
