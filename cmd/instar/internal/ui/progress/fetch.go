package progress

import (
	"fmt"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// maxFetches is how many nodes are shown while they fetch an artifact.
const maxFetches = 5

// fetchLines shows the progress of the artifact on each node.
func fetchLines(fetches []core.NodeFetch, style table.Style) []string {
	var out []string
	for i, f := range fetches {
		if i == maxFetches {
			return append(out, style.Faint(fmt.Sprintf("   and %d more", len(fetches)-maxFetches)))
		}
		out = append(out, style.Faint("   "+table.Pad(table.Clean(f.Node+"/"+f.Target), 15)+" has ")+Has(f.Fetch))
	}
	return out
}

// Has describes how much of an artifact a node has.
func Has(f core.Fetch) string {
	if f.Total == 0 {
		return table.Size(f.Done) + " of the artifact"
	}
	return fmt.Sprintf("%3d %% of the artifact   %s of %s",
		percent(f.Done, f.Total), table.Size(f.Done), table.Size(f.Total))
}

// fetched is the progress of all nodes together.
func fetched(fetches []core.NodeFetch) string {
	var done, total int64
	for _, f := range fetches {
		if f.Total == 0 {
			return "getting the artifact"
		}
		done, total = done+f.Done, total+f.Total
	}
	return fmt.Sprintf("getting the artifact: %d %%", percent(done, total))
}

func percent(done, total int64) int64 {
	return int64(100 * (float64(min(done, total)) / float64(total)))
}
