package server

import (
	"net/http"
	"path"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// maxWebhookBody limits what an anonymous caller can make a node read, in bytes.
const maxWebhookBody = 2 << 20

// bodyLimit returns the maximum size of a request's body.
func bodyLimit(r *http.Request) int64 {
	if path.Base(r.URL.Path) == "webhook" && r.Method == http.MethodPost {
		return maxWebhookBody
	}
	return maxBody
}

// sourceRisks returns a risk for each source that the cluster does not follow because of an error, and for what differs from Git.
func sourceRisks(v *state.View) (out []core.Risk) {
	for name, source := range state.Sources.All(v) {
		view := state.SourceView(v, source)
		if view.State.IsFailure() {
			out = append(out, risk(core.SeverityWarning, "instar source show "+name, "source %s: %s", name, view.Message))
		}
		hint := "change its declaration in Git, or apply the whole branch again: instar source sync " + name
		if view.State == core.SourcePaused {
			hint = "to apply the whole branch again: instar source resume " + name
		}
		for _, d := range view.Differences {
			out = append(out, risk(core.SeverityWarning, hint, "%s %s differs from source %s: %s", d.Kind, d.Name, name, d.Message))
		}
	}
	return out
}
