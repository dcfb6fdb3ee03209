package spec

import (
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/instarhq/instar/core"
)

var canaryStepSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "weight", Required: true}, {Name: "pause"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "analysis"}, {Type: "approval"}},
}

// manualPause is the pause of a step that lasts until an operator ends it.
const manualPause = "manual"

const defaultStepPause = 5 * time.Minute

// defaultCanary is what a canary does that declares no steps.
func defaultCanary() []core.CanaryStep {
	pause := core.Duration(defaultStepPause)
	return []core.CanaryStep{{Weight: 5, Pause: pause}, {Weight: 25, Pause: pause}, {Weight: 50, Pause: pause}}
}

// canarySteps reads the blocks step of a rollout.
func (s *serviceDecoder) canarySteps(blocks []*hclsyntax.Block) {
	for i, block := range blocks {
		if len(block.Labels) > 0 {
			s.addError("Extraneous label", "A step block has no label.", block.LabelRanges[0])
			continue
		}
		path := s.at("rollout", "step", strconv.Itoa(i))
		f := s.read(block.AsHCLBlock(), canaryStepSchema, path...)
		step := core.CanaryStep{Weight: int(f.integer("weight", 0))}
		step.Manual = f.text("pause", "") == manualPause
		if !step.Manual {
			step.Pause = f.duration("pause", defaultStepPause, true)
		}
		if block := f.one("analysis"); block != nil {
			step.Analysis = f.analysis(block, below(path, "analysis"))
		}
		if block := f.one("approval"); block != nil {
			step.Approval = f.approval(block, below(path, "approval"))
		}
		s.spec.Rollout.Canary = append(s.spec.Rollout.Canary, step)
	}
}

// canary checks the steps of a rollout.
func (s *serviceChecker) canary(r *core.RolloutSpec) {
	if r.Strategy != core.StrategyCanary {
		if len(r.Canary) > 0 {
			s.fault("Not for this strategy", fmt.Sprintf("step blocks work only with the strategy %q, not with %q.",
				core.StrategyCanary, r.Strategy), "rollout", "step", "0")
		}
		if r.Sticky != 0 {
			s.fault("Not for this strategy",
				fmt.Sprintf("sticky works only with the strategy %q, in which two revisions serve for a while.",
					core.StrategyCanary), "rollout", "sticky")
		}
		return
	}
	if len(s.spec.Routes) == 0 && s.spec.LinkPort() == "" { // with a port, other services can call it
		s.fault("No requests to share",
			fmt.Sprintf(
				"The strategy %q gives the new revision a part of the requests, and the service has no route. Add one, or use %q.",
				core.StrategyCanary, core.StrategyBlueGreen), "rollout", "strategy")
	}
	if r.Sticky != 0 {
		s.duration("sticky", r.Sticky, time.Minute, 366*24*time.Hour, "rollout", "sticky")
	}
	before := -1
	for i, step := range r.Canary {
		at := func(name string) []string { return []string{"rollout", "step", strconv.Itoa(i), name} }
		if step.Weight < 0 || step.Weight > 99 {
			s.fault("Out of range",
				fmt.Sprintf("weight is a percentage of the requests and must be between 0 and 99, not %d. After the "+
					"last step the new revision gets all requests.", step.Weight), at("weight")...)
		} else if step.Weight <= before {
			s.fault("Weights must grow",
				fmt.Sprintf("The weight must be greater than that of the previous step, which is %d.", before), at("weight")...)
		}
		before = step.Weight
		s.duration("pause", step.Pause, 0, 30*24*time.Hour, at("pause")...)
		s.analysis(step.Analysis, at("analysis")...)
		s.approval(step.Approval, at("approval")...)
	}
}

func (f *flattener) canary(r *core.RolloutSpec) {
	for i, step := range r.Canary {
		at := fmt.Sprintf("rollout.step[%d]", i)
		f.number(at+".weight", int64(step.Weight))
		if step.Manual {
			f.word(at+".pause", manualPause)
		} else {
			f.duration(at+".pause", step.Pause)
		}
		f.analysis(step.Analysis, at+".analysis")
		f.approval(step.Approval, at+".approval")
	}
}
