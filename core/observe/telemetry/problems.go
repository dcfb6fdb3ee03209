package telemetry

import (
	"github.com/instarhq/instar/core/state"
)

var problemLasts = gauge("instar_problem",
	"1 for each warning and critical problem of instar status that has lasted a minute. From the leader only.",
	"code", "severity", "service", "node", "host", "subject")

func (o output) addProblems(view *state.View) {
	for _, p := range state.Problems.All(view) {
		o.add(problemLasts, 1, string(p.Code), string(p.Severity), p.Service, p.Node, p.Host, p.Subject)
	}
}
