package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var ensembleSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "size", Required: true}, {Name: "allow_together"}, {Name: "backup_from"}},
	Blocks: []hcl.BlockHeaderSchema{
		{Type: "ready", LabelNames: []string{"type"}},
		{Type: "primary", LabelNames: []string{"type"}},
	},
}

// usualProbe has the defaults of the probes ready and primary. They restart nothing, so one result counts.
var usualProbe = core.HealthCheck{Interval: core.Duration(2 * time.Second), Failures: 1}

const notForEnsemble = "Not for an ensemble"

func (s *serviceDecoder) ensemble() {
	block := s.one("ensemble")
	if block == nil {
		return
	}

	f := s.read(block, ensembleSchema, s.at("ensemble")...)
	s.spec.Ensemble = &core.EnsembleSpec{
		Name: s.name, Size: int(f.integer("size", 0)), AllowTogether: f.flag("allow_together"),
		Ready:   s.checks(f.content.Blocks.OfType("ready"), usualProbe, s.at("ensemble", "ready")),
		Primary: s.checks(f.content.Blocks.OfType("primary"), usualProbe, s.at("ensemble", "primary")),

		BackupFrom: core.EnsembleRole(f.text("backup_from", "")),
	}
}

func normaliseEnsemble(s *core.Spec) {
	if s.Ensemble == nil {
		return
	}

	e := *s.Ensemble
	e.Ready, e.Primary = normalProbes(e.Ready), normalProbes(e.Primary)
	s.Ensemble = &e
}

func normalProbes(probes []core.HealthCheck) []core.HealthCheck {
	probes = sorted(probes, nil)
	for i, given := range probes {
		h := &probes[i]
		normaliseHealth(h, core.StrategyRecreate)
		h.Interval, h.Failures = cmp.Or(given.Interval, usualProbe.Interval), cmp.Or(given.Failures, usualProbe.Failures)
		h.HealthyFor = given.HealthyFor
	}
	return probes
}

// ensemble checks a service with an ensemble block, or one of its members.
func (s *serviceChecker) ensemble(d *core.Declared) {
	e := s.spec.Ensemble
	if e == nil {
		return
	}

	if e.Size < 2 || e.Size > core.MaxEnsembleSize {
		s.fault("Out of range", fmt.Sprintf("An ensemble has 2 to %d members, not %d. It takes 3 to outlast the loss of "+
			"a machine. For a single instance, remove the ensemble block.", core.MaxEnsembleSize, e.Size), "ensemble", "size")
	}
	s.checkName("member", core.EnsembleMemberName(e.Name, 1), "service", s.name, "name")
	for i := range s.set.Services {
		if other := s.set.Services[i].Name; d.Name == e.Name && slices.Contains(e.Members(), other) {
			s.add("Name is taken", fmt.Sprintf("%q is the name of a member of the ensemble %q. Choose another one.",
				other, e.Name), "service", other, "name")
		}
	}

	if len(s.spec.Routes) > 0 {
		s.fault(notForEnsemble, fmt.Sprintf("A route cannot tell which member is the primary. Give it to a proxy that "+
			"asks the members, in a service with names = { %s = %[1]q }.", e.Name), "route", declaredName(&s.spec.Routes[0]))
	}
	if d.Scale != nil {
		s.fault(notForEnsemble, "The size of an ensemble is fixed. Remove the scale block.", "scale")
	}
	if s.spec.MayComplete {
		s.fault(notForEnsemble, "A member must keep running. Remove may_complete.", "may_complete")
	}
	s.memberVolumes(d)
	s.probes("ready", e.Ready)
	s.probes("primary", e.Primary)
	s.role(e.BackupFrom, "ensemble", "backup_from")
}

// role checks an attribute that selects a member.
func (s *serviceChecker) role(role core.EnsembleRole, at ...string) {
	name, roles := at[len(at)-1], []string{string(core.EnsemblePrimary), string(core.EnsembleStandby)}
	switch {
	case role == "":
	case !slices.Contains(roles, string(role)):
		s.fault("Unknown role", fmt.Sprintf("%s must be one of %s, not %q.", name, names(roles), role), at...)
	case s.spec.Ensemble == nil || len(s.spec.Ensemble.Primary) == 0:
		s.fault("No primary probe", name+" needs an ensemble block with a primary probe, which tells the roles apart.", at...)
	}
}

func (s *serviceChecker) memberVolumes(d *core.Declared) {
	if exclusiveVolume(s.spec) == "" {
		s.fault("Missing volume", `Each member needs a volume of its own, such as volume "data" { path = "data" }.`,
			"ensemble")
	}

	for _, v := range s.spec.Volumes {
		switch {
		case v.Copies != 0:
			s.fault(notForEnsemble, "The members replicate their data themselves. Remove copies.", "volume", v.Name, "copies")
		case v.Local, v.Shared && v.Source == "":
			s.fault(notForEnsemble, "Members run on different nodes, so they cannot share a volume that is on one node.",
				"volume", v.Name)
		case v.Source != "" && !v.ReadOnly:
			s.fault(notForEnsemble, "The members are restored together, which needs volumes that instar manages. Remove "+
				"source, or set read_only.", "volume", v.Name, "source")
		case d.Adopt[v.Name] != "":
			s.fault(notForEnsemble, "All members would begin with the same files. Remove adopt, and load the data with "+
				"the tools of the database.", "volume", v.Name, "adopt")
		}
	}
}

func (s *serviceChecker) probes(kind string, probes []core.HealthCheck) {
	for i, h := range probes {
		at := func(name string) []string { return []string{"ensemble", kind, strconv.Itoa(i), name} }
		if h.AllowLoopback || h.AllowClosed || h.KeepUnhealthy {
			s.fault("Only for health checks", "A probe has no allow_loopback, allow_closed or keep_unhealthy.", at("type")...)
		}
		h.HealthyFor = defaulted(h.HealthyFor, time.Millisecond)
		s.healthCheck(h, at)
	}
}

func (e *evaluation) warnEnsemble(d *core.Declared) {
	declared := d.Spec.Ensemble
	if declared == nil || e.diags.HasErrors() {
		return
	}

	rng, _ := e.places.find(pathOf("service", d.Name, "ensemble"))
	if declared.Size == 2 {
		e.addWarning("No majority without a member", fmt.Sprintf("The ensemble %q has 2 members. If it needs a majority "+
			"or a synchronous replica, it stops whenever one member does. Use size = 3: the size cannot change later.",
			d.Name), rng)
	}
	if len(declared.Ready) == 0 {
		e.addWarning("No ready probe", fmt.Sprintf("A member of %q counts as ready when it is healthy, so the next one "+
			`may stop before it has caught up. Add ready "http" { … } or ready "command" { … }.`, d.Name), rng)
	}
}

func (f *flattener) ensemble(s *core.Spec) {
	e := s.Ensemble
	if e == nil {
		return
	}

	f.word("ensemble.name", e.Name)
	f.number("ensemble.size", int64(e.Size))
	f.word("ensemble.allow_together", when(e.AllowTogether, "true"))
	f.word("ensemble.backup_from", string(e.BackupFrom))
	for i := range e.Ready {
		f.healthCheck(fmt.Sprintf("ensemble.ready[%d]", i), &e.Ready[i])
	}
	for i := range e.Primary {
		f.healthCheck(fmt.Sprintf("ensemble.primary[%d]", i), &e.Primary[i])
	}
}

func (x *exporter) ensemble() {
	e := x.spec.Ensemble
	if e == nil {
		return
	}

	x.block("ensemble", "", func() {
		x.number("size", e.Size, 0)
		x.flag("allow_together", e.AllowTogether)
		x.text("backup_from", string(e.BackupFrom), "")
		x.checks("ready", e.Ready, usualProbe)
		x.checks("primary", e.Primary, usualProbe)
	})
}
