package core

import (
	"slices"
	"strings"
)

// WaitKind says what a rollout or a task waits for. Later versions add more.
type WaitKind string

// The kinds of waits.
const (
	WaitForRoom     WaitKind = "room"     // no node has the resources
	WaitForTask     WaitKind = "task"     // a task of the rollout has not ended
	WaitForEnsemble WaitKind = "ensemble" // the other members are not ready, or it is their turn
	WaitForAnalysis WaitKind = "analysis" // the measurements are not enough to end the step
	WaitForApproval WaitKind = "approval"
	WaitForOperator WaitKind = "operator" // the step lasts until an operator ends it
	WaitForOther    WaitKind = "other"
)

// Wait is one thing for which a service waits.
type Wait struct {
	Kind WaitKind `json:"kind"`
	Text string   `json:"text"` // "revision 2 has 0 of 1 approvals"
	// Advice continues Text with the command that ends the wait: ": instar rollout approve web/2"; empty: there is none.
	Advice string `json:"advice,omitempty"`
}

// Waits is all for which a service waits.
type Waits []Wait

// Has reports whether one of the waits has this kind.
func (w Waits) Has(kind WaitKind) bool {
	return slices.ContainsFunc(w, func(one Wait) bool { return one.Kind == kind })
}

// Text describes the waits with their advice; empty: there is none.
func (w Waits) Text() string {
	texts := make([]string, len(w))
	for i, one := range w {
		texts[i] = one.Text + one.Advice
	}
	return strings.Join(texts, "; ")
}
