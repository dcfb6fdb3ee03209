package losses

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// finding returns a list with one finding. Its code is documented in docs/reference/problems.md.
func finding(code core.ProblemCode, severity core.Severity, hint core.Hint, format string, args ...any) []core.Risk {
	r := core.Risk{Code: code, Severity: severity, Message: fmt.Sprintf(format, args...)}
	r.SetHint(hint)
	return []core.Risk{r}
}

// costing adds to findings what the loss would cost.
func costing(cost core.Loss, findings []core.Risk) []core.Risk {
	for i := range findings {
		findings[i].Loss = &cost
	}
	return findings
}

func pause(data core.DataLoss) core.Loss { return core.Loss{Pauses: true, Data: data} }

// failover is the cost of a start from the newest of some copies.
func failover(ages []time.Duration) core.Loss {
	return core.Loss{Pauses: true, Data: core.LosesRecentData, UpTo: core.Duration(slices.Min(ages))}
}
