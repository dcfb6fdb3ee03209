package outside

import (
	"strings"
	"testing"
)

func TestGroupGetsTheNodeWithItsFiles(t *testing.T) {
	for name, c := range map[string]struct {
		filled, running, tied, excluded, silent string
		node, refusal                           string
	}{
		"all are empty":               {node: "n1"},
		"one has files":               {filled: "n3", node: "n3"},
		"two have files":              {filled: "n2 n3", refusal: "n2 and n3 each"},
		"a constraint decides":        {filled: "n2 n3", excluded: "n1 n2", node: "n3"},
		"another volume decides":      {filled: "n2 n3", tied: "n3", node: "n3"},
		"another volume is elsewhere": {filled: "n2", tied: "n3", refusal: "n2 and n3 each"},
		"it runs beside a checkout":   {filled: "n1 n2", running: "n2", node: "n2"},
		"it runs without files":       {running: "n2", node: "n2"},
		"it has written on two nodes": {filled: "n1 n2", running: "n1 n2", tied: "n1", refusal: "n1 and n2 each"},
		"a dead node may have them":   {silent: "n1", refusal: "unknown whether node n1"},
		"a dead node is excluded":     {silent: "n1", excluded: "n1", node: "n2"},
	} {
		s := survey{
			sources: []Source{{filled: strings.Fields(c.filled), running: strings.Fields(c.running)}},
			asked:   []string{"n1", "n2", "n3"},
			tied:    strings.Fields(c.tied), excluded: strings.Fields(c.excluded), silent: strings.Fields(c.silent),
		}
		home, refusal := s.choose("web")
		if home.Node != c.node || c.refusal != "" && (refusal == nil || !strings.Contains(refusal.Message, c.refusal)) {
			t.Errorf("%s: node %q, refusal %v", name, home.Node, refusal)
		}
	}
}
