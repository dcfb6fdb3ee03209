package spec

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

const (
	// MaxDeclaredBytes is the largest set that the API accepts.
	MaxDeclaredBytes = 8 << 20
	// MaxChangeBytes is the largest part of a set that can change at once, because a change is one transaction.
	MaxChangeBytes = core.MaxTxnBytes - 64<<10

	// serviceBytes is the maximum size of a service in the log without its spec: the service, its revision and its
	// rollout.
	serviceBytes = 1600
	// configBytes is the maximum size of a config in the log without its data.
	configBytes = 512
)

// SmallerSet is the advice for a set or a change that is too large.
const SmallerSet = "apply the services in several sets, or put large files into the artifact"

// ServiceBytes estimates the size of a new revision in the log. The result is never too small.
func ServiceBytes(s *core.Spec) int {
	data, _ := json.Marshal(s) // the checks report an encoding error
	return len(data) + serviceBytes
}

// ConfigBytes estimates the size of a new config in the log. The result is never too small.
func ConfigBytes(c *core.Config) int { return base64.StdEncoding.EncodedLen(len(c.Data)) + configBytes }

// setBytes estimates the size of a set in the log if everything in it is new.
func setBytes(set *core.Set) (total int) {
	for i := range set.Services {
		total += ServiceBytes(&set.Services[i].Spec)
	}
	for i := range set.Configs {
		total += ConfigBytes(&set.Configs[i])
	}
	return total
}

// checkTotal rejects a set that is too large for the API.
func (c *checker) checkTotal() {
	if total := setBytes(&c.set) - serviceBytes*len(c.set.Services); total > MaxDeclaredBytes {
		c.add("Too large", fmt.Sprintf("The set has %s, but at most %s are allowed: %s.",
			sizeText(int64(total)), sizeText(MaxDeclaredBytes), SmallerSet))
	}
}

// warnTotal warns of a set that is too large to be applied at once to a cluster that has nothing of it yet.
func (e *evaluation) warnTotal() {
	if total := setBytes(&e.set); total > MaxChangeBytes {
		// This warning comes first, because such a set has many warnings, and only some are shown.
		e.diags = slices.Insert(e.diags, 0, &hcl.Diagnostic{
			Severity: hcl.DiagWarning, Summary: "Too large for one change",
			Detail: fmt.Sprintf(
				"The set has %s, but one change can have at most %s. For a cluster that has nothing of the set yet: %s.",
				sizeText(int64(total)), sizeText(MaxChangeBytes), SmallerSet),
		})
	}
}
