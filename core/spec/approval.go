package spec

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var approvalSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "by"}, {Name: "within"}, {Name: "not_author"}, {Name: "from"}},
}

var approverRE = regexp.MustCompile(`^(token|cert|local):[^\s,]{1,255}$`)

const (
	defaultApprovalTime = 24 * time.Hour
	maxApprovers        = 10
)

// approval reads an approval block.
func (f *fields) approval(block *hcl.Block, path []string) *core.ApprovalSpec {
	a := f.read(block, approvalSchema, path...)
	return &core.ApprovalSpec{
		By: a.positive("by", 1), Within: a.duration("within", defaultApprovalTime, false),
		NotAuthor: a.flag("not_author"), From: a.texts("from"),
	}
}

func normaliseApproval(a *core.ApprovalSpec) *core.ApprovalSpec {
	if a == nil {
		return nil
	}
	from := slices.Compact(slices.Sorted(slices.Values(a.From)))
	return &core.ApprovalSpec{
		By: cmp.Or(a.By, 1), Within: defaulted(a.Within, defaultApprovalTime), NotAuthor: a.NotAuthor, From: from,
	}
}

// approval checks an approval block.
func (s *serviceChecker) approval(a *core.ApprovalSpec, path ...string) {
	if a == nil {
		return
	}
	if a.By < 1 || a.By > maxApprovers {
		s.fault("Out of range", fmt.Sprintf("by is how many people must approve. It must be between 1 and %d, not %d.",
			maxApprovers, a.By), below(path, "by")...)
	}
	for _, name := range a.From {
		if !approverRE.MatchString(name) {
			s.fault("Invalid approver",
				fmt.Sprintf(`%q is not a principal. Write "token:NAME", "cert:NAME" or "local:USER", as in the audit log.`, name),
				below(path, "from")...)
		}
	}
	if len(a.From) > 0 && len(a.From) < a.By {
		s.fault("Too few approvers", fmt.Sprintf("%d people must approve, but from names only %d.", a.By, len(a.From)),
			below(path, "from")...)
	}
	s.duration("within", a.Within, time.Minute, 30*24*time.Hour, below(path, "within")...)
	if s.spec.Rollout.Strategy == core.StrategyRecreate {
		s.fault("Not for this strategy",
			fmt.Sprintf("With the strategy %q requests wait while the new revision starts, so they cannot wait for an approval.",
				core.StrategyRecreate), path...)
	}
}

// approval lists the attributes of an approval block.
func (f *flattener) approval(a *core.ApprovalSpec, at string) {
	if a == nil {
		return
	}
	f.number(at+".by", int64(a.By))
	f.duration(at+".within", a.Within)
	if len(a.From) > 0 {
		f.add(at+".from", "["+strings.Join(a.From, ", ")+"]")
	}
	if a.NotAuthor {
		f.add(at+".not_author", "true")
	}
}
