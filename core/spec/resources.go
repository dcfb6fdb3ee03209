package spec

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var resourcesSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "cpu"}, {Name: "memory"}, {Name: "limits_only"},
}}

func (s *serviceDecoder) resources() {
	block := s.one("resources")
	if block == nil {
		return
	}
	f := s.read(block, resourcesSchema, s.at("resources")...)
	s.spec.Resources, s.spec.LimitsOnly = f.amounts(), f.flag("limits_only")
}

// amounts reads cpu and memory.
func (f *fields) amounts() (r core.Resources) {
	r.CPU = f.cpu()
	v, rng, ok := f.value("memory", cty.String)
	if !ok {
		return r
	}
	bytes, err := ParseBytes(v.AsString())
	if err != nil {
		f.addError("Invalid amount of memory", sentence(err.Error()), rng)
	}
	r.Memory = bytes
	return r
}

func (f *fields) cpu() int64 {
	v, rng, ok := f.value("cpu", cty.String)
	if !ok {
		return 0
	}
	cpu, unit, err := parseCPU(v.AsString())
	switch {
	case err != nil:
		f.addError("Invalid amount of cpu", sentence(err.Error()), rng)
	case cpu >= 1 && cpu < 10 && !unit:
		f.addWarning("Very little cpu", fmt.Sprintf(
			"cpu is in thousandths of a core, so each instance gets only %d/1000 of a core. For whole cores, write "+
				"\"%d cores\".", cpu, cpu), rng)
	}
	return cpu
}

// Bounds of an instance's resources.
const (
	MaxCPU    = 1000 * 1000 // thousandths of a core
	MinMemory = 1 << 20
	MaxMemory = 1 << 50
)

func (s *serviceChecker) resources() {
	r := s.spec.Resources
	if r.CPU < 0 || r.CPU > MaxCPU {
		s.fault("Out of range",
			fmt.Sprintf("cpu is in thousandths of a core. It must be between 1 and %d, or 0 for no limit; not %d.",
				MaxCPU, r.CPU), "resources", "cpu")
	}
	if r.Memory != 0 && (r.Memory < MinMemory || r.Memory > MaxMemory) {
		s.fault("Out of range",
			fmt.Sprintf(`memory must be between %s and %s, or 0 for no limit; not %d bytes. Write a unit, for example "64MiB".`,
				sizeText(MinMemory), sizeText(MaxMemory), r.Memory), "resources", "memory")
	}
}

func (f *flattener) resources(s *core.Spec) {
	f.number("resources.cpu", s.Resources.CPU)
	f.number("resources.memory", s.Resources.Memory)
	f.word("resources.limits_only", when(s.LimitsOnly, "true"))
}
