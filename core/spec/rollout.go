package spec

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var rolloutSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "strategy"},
	{Name: "bake"},
	{Name: "keep_previous"},
	{Name: "progress_deadline"},
	{Name: "max_error_rate"},
	{Name: "max_surge"},
	{Name: "max_unavailable"},
	{Name: "max_age"},
	{Name: "hold"},
	{Name: "start_deadline"},
	{Name: "sticky"},
}, Blocks: []hcl.BlockHeaderSchema{{Type: "analysis"}, {Type: "approval"}}}

const (
	defaultBake     = 30 * time.Second
	defaultKeep     = time.Hour
	defaultProgress = 10 * time.Minute
	defaultSurge    = core.Bound("25%")
)

func (s *serviceDecoder) rollout(d *core.Declared) {
	block := s.one("rollout")
	r := &s.spec.Rollout
	if block == nil {
		*r = defaultRollout(s.spec)
		return
	}
	plain := *block
	smokes, rest := takeBlocks(block.Body, "smoke")
	steps, rest := takeBlocks(rest, "step")
	plain.Body = rest
	f := s.read(&plain, rolloutSchema, s.at("rollout")...)
	r.Strategy = core.Strategy(f.text("strategy", string(defaultStrategy(s.spec))))
	r.Bake = f.duration("bake", defaultBake, true)
	keep := defaultKeep
	if r.Strategy == core.StrategyRolling || r.Strategy == core.StrategyRecreate {
		keep = 0 // no previous instance is left
	}
	r.KeepPrevious = f.duration("keep_previous", keep, true)
	r.ProgressDeadline = f.duration("progress_deadline", defaultProgress, false)
	if limit, _, isDeclared := f.value("max_error_rate", cty.Number); isDeclared {
		r.MaxErrorRate, _ = limit.AsBigFloat().Float64()
		d.IgnoreErrors = r.MaxErrorRate == 0
	}
	r.Hold = f.duration("hold", 0, false)
	r.StartDeadline = f.duration("start_deadline", 0, false)
	r.Sticky = f.duration("sticky", 0, false)
	r.MaxSurge, r.MaxUnavailable = core.Bound(f.text("max_surge", "")), core.Bound(f.text("max_unavailable", ""))
	if f.given("max_age") {
		s.maxAge = f.duration("max_age", 0, true)
		if s.maxAge == 0 && !s.diags.HasErrors() {
			s.addError("Invalid duration",
				`"max_age" must be greater than 0. Without it, the age of instances is not limited.`, f.place("max_age"))
		}
	}
	for i, smoke := range smokes {
		if len(smoke.Labels) > 1 {
			s.addError("Too many labels", "A smoke block has at most one label, which serves as a comment.",
				smoke.LabelRanges[1])
			continue
		}
		s.smoke(i, smoke.AsHCLBlock())
	}
	s.canarySteps(steps)
	if block := f.one("analysis"); block != nil {
		r.Analysis = f.analysis(block, s.at("rollout", "analysis"))
	}
	if block := f.one("approval"); block != nil {
		r.Approval = f.approval(block, s.at("rollout", "approval"))
	}
}

// defaultStrategy depends on whether two instances may run beside each other.
func defaultStrategy(s *core.Spec) core.Strategy {
	switch {
	case s.EveryNode, s.NodePool:
		return core.StrategyRolling
	case s.Single:
		return core.StrategyRecreate
	}
	return core.StrategyBlueGreen
}

// defaultBounds returns the defaults of max_surge and max_unavailable.
func defaultBounds(s *core.Spec) (surge, unavailable core.Bound) {
	if s.EveryNode {
		return "0", "1"
	}
	if s.NodePool {
		return "1", "0"
	}
	return defaultSurge, "0"
}

func defaultRollout(s *core.Spec) core.RolloutSpec {
	r := core.RolloutSpec{
		Strategy:         defaultStrategy(s),
		Bake:             core.Duration(defaultBake),
		KeepPrevious:     core.Duration(defaultKeep),
		ProgressDeadline: core.Duration(defaultProgress),
	}
	if s.Single || s.EveryNode || s.NodePool {
		r.KeepPrevious = 0
	}
	return r
}

func normaliseRollout(s *core.Spec) {
	r := &s.Rollout
	if r.Strategy == "" && r.Bake == 0 && r.KeepPrevious == 0 && r.ProgressDeadline == 0 && r.MaxErrorRate == 0 &&
		len(r.Smoke) == 0 && r.StartDeadline == 0 &&
		r.MaxSurge == "" && r.MaxUnavailable == "" && r.Hold == 0 && r.Sticky == 0 && len(r.Canary) == 0 &&
		r.Analysis == nil && r.Approval == nil {
		*r = defaultRollout(s)
	}
	r.Strategy = cmp.Or(r.Strategy, defaultStrategy(s))
	r.ProgressDeadline = defaulted(r.ProgressDeadline, defaultProgress)
	if r.Strategy == core.StrategyRolling {
		surge, unavailable := defaultBounds(s)
		r.MaxSurge, r.MaxUnavailable = normalBound(r.MaxSurge, surge), normalBound(r.MaxUnavailable, unavailable)
	}
	if r.Strategy == core.StrategyCanary && len(r.Canary) == 0 {
		r.Canary = defaultCanary()
	}
	if r.Strategy == core.StrategyRecreate {
		r.Hold = defaulted(r.Hold, core.DefaultHold.Timeout.Std())
	}
	r.Analysis, r.Approval = normaliseAnalysis(r.Analysis), normaliseApproval(r.Approval)
	r.Canary = sorted(r.Canary, nil)
	for i := range r.Canary {
		r.Canary[i].Analysis, r.Canary[i].Approval = normaliseAnalysis(r.Canary[i].Analysis),
			normaliseApproval(r.Canary[i].Approval)
	}
	r.Smoke = sorted(r.Smoke, nil)
	for i := range r.Smoke {
		c := &r.Smoke[i]
		c.Method = cmp.Or(strings.ToUpper(c.Method), defaultMethod)
		c.Path = cmp.Or(c.Path, defaultPath)
		c.Status = normalStatus(c.Status)
		c.Timeout = defaulted(c.Timeout, defaultSmokeTimeout)
	}
}

// normalBound formats a limit in the canonical way.
func normalBound(b, fallback core.Bound) core.Bound {
	b = core.Bound(withoutSpaces(string(b)))
	switch b {
	case "":
		return fallback
	case "0%":
		return "0"
	}
	return b
}

func (s *serviceChecker) rollout() {
	r := s.spec.Rollout
	at := func(name string) []string { return []string{"rollout", name} }
	switch r.Strategy {
	case core.StrategyBlueGreen, core.StrategyCanary:
		s.notRolling(&r)
	case core.StrategyRolling:
		s.rolling(&r)
	case core.StrategyRecreate:
		s.notRolling(&r)
		s.recreate(&r)
	default:
		s.fault("Unknown strategy", fmt.Sprintf("The strategy must be %q, %q, %q or %q, not %q.",
			core.StrategyBlueGreen, core.StrategyCanary, core.StrategyRolling, core.StrategyRecreate, r.Strategy),
			at("strategy")...)
	}
	s.canary(&r)
	s.analysis(r.Analysis, "rollout", "analysis")
	s.approval(r.Approval, "rollout", "approval")
	if r.Strategy != core.StrategyRecreate && r.Hold != 0 && !s.spec.SharesData() {
		s.fault("Not for this strategy", fmt.Sprintf("hold works only with the strategy %q. With %q, requests do not wait.",
			core.StrategyRecreate, r.Strategy), at("hold")...)
	}
	if r.Strategy != core.StrategyRecreate && r.StartDeadline != 0 {
		s.fault("Not for this strategy", fmt.Sprintf("start_deadline works only with the strategy %q. With %q, set "+
			"progress_deadline.", core.StrategyRecreate, r.Strategy), at("start_deadline")...)
	}
	s.duration("bake", r.Bake, 0, 30*24*time.Hour, at("bake")...)
	s.duration("keep_previous", r.KeepPrevious, 0, 366*24*time.Hour, at("keep_previous")...)
	s.duration("progress_deadline", r.ProgressDeadline, time.Second, 7*24*time.Hour, at("progress_deadline")...)
	if !(r.MaxErrorRate >= 0 && r.MaxErrorRate <= 1) {
		s.fault("Out of range", fmt.Sprintf("max_error_rate must be between 0 and 1, not %v. For 5 %%, write 0.05.",
			r.MaxErrorRate), at("max_error_rate")...)
	}
	for i := range r.Smoke {
		s.smoke(i, &r.Smoke[i])
	}
}

// bound is an attribute that limits how many instances are replaced at the same time.
type bound struct {
	name  string
	value core.Bound
}

func boundsOf(r *core.RolloutSpec) []bound {
	return []bound{{"max_surge", r.MaxSurge}, {"max_unavailable", r.MaxUnavailable}}
}

// notRolling rejects attributes that only rolling rollouts have.
func (s *serviceChecker) notRolling(r *core.RolloutSpec) {
	for _, b := range boundsOf(r) {
		if b.value != "" {
			how := "starts all new instances before it replaces any"
			if r.Strategy == core.StrategyRecreate {
				how = "stops all old instances before it starts new ones"
			}
			s.fault("Not for this strategy", fmt.Sprintf("%s works only with the strategy %q; %q %s.",
				b.name, core.StrategyRolling, r.Strategy, how), "rollout", b.name)
		}
	}
}

func (s *serviceChecker) rolling(r *core.RolloutSpec) {
	if r.KeepPrevious != 0 {
		s.fault("Not for this strategy",
			fmt.Sprintf("keep_previous works only with the strategy %q. A rolling rollout replaces all instances of "+
				"the previous revision, and a rollback starts new ones.",
				core.StrategyBlueGreen), "rollout", "keep_previous")
	}
	valid := true
	for _, b := range boundsOf(r) {
		if !b.value.Valid() {
			valid = false
			s.fault("Invalid number of instances",
				fmt.Sprintf(`%s must be a number of instances (example: 2) or a percentage of the count (example: "25%%"), not %q.`,
					b.name, b.value), "rollout", b.name)
		}
	}
	if valid && r.MaxSurge.None() && r.MaxUnavailable.None() {
		s.fault("No instance can be replaced",
			"max_surge and max_unavailable cannot both be 0, because a rolling rollout needs either one more or one "+
				"fewer instance than the count.",
			"rollout", "max_surge")
	}
}

func (f *flattener) rollout(s *core.Spec) {
	r := &s.Rollout
	f.word("rollout.strategy", string(r.Strategy))
	f.duration("rollout.bake", r.Bake)
	f.duration("rollout.keep_previous", r.KeepPrevious)
	f.duration("rollout.progress_deadline", r.ProgressDeadline)
	if r.MaxErrorRate != 0 {
		f.add("rollout.max_error_rate", strconv.FormatFloat(r.MaxErrorRate, 'g', -1, 64))
	}
	f.canary(r)
	f.analysis(r.Analysis, "rollout.analysis")
	f.approval(r.Approval, "rollout.approval")
	f.duration("rollout.hold", r.Hold)
	f.duration("rollout.start_deadline", r.StartDeadline)
	f.duration("rollout.sticky", r.Sticky)
	f.word("rollout.max_surge", string(r.MaxSurge))
	f.word("rollout.max_unavailable", string(r.MaxUnavailable))
	for i := range r.Smoke {
		c, at := &r.Smoke[i], fmt.Sprintf("rollout.smoke[%d]", i)
		f.word(at+".route", c.Route)
		f.word(at+".method", c.Method)
		f.word(at+".path", quoted(c.Path))
		f.status(at+".status", c.Status)
		f.word(at+".contains", quoted(c.Contains))
		f.duration(at+".timeout", c.Timeout)
	}
}
