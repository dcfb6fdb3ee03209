package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
)

// maxLocals is the maximum number of local values in a set. It also limits how deep they can refer to each other.
const maxLocals = 5000

// resolveLocals evaluates the local values in the order of their references.
func (e *evaluation) resolveLocals() {
	if len(e.locals) > maxLocals {
		e.add(problem("Too many local values",
			fmt.Sprintf("There are %d local values, but at most %d are allowed.", len(e.locals), maxLocals)))
		e.locals = nil
		return
	}
	for name := range e.locals {
		e.scope.locals[name] = cty.DynamicVal // so that references are valid; the value follows
	}
	r := localResolver{evaluation: e, state: map[string]localState{}}
	for _, name := range keysOf(e.locals) {
		r.resolve(name)
	}
}

type localState int

const (
	localPending localState = iota
	localActive             // being resolved: meeting it again is a cycle
	localDone
)

type localResolver struct {
	*evaluation
	state map[string]localState
	path  []string // the active ones, outermost first
}

func (r *localResolver) resolve(name string) {
	attr, ok := r.locals[name]
	if !ok || r.state[name] == localDone {
		return
	}
	if r.state[name] == localActive {
		r.cycle(name)
		return
	}
	r.state[name] = localActive
	r.path = append(r.path, name)
	for _, ref := range attr.Expr.Variables() {
		if ref.RootName() != rootLocal {
			continue
		}
		if needed, ok := attributeOf(ref); ok {
			r.resolve(needed)
		}
	}
	r.path = r.path[:len(r.path)-1]
	if r.state[name] == localDone { // part of a cycle
		return
	}
	r.state[name] = localDone
	refs := r.scope.references(attr.Expr)
	r.scope.holding[name] = slices.ContainsFunc(refs, isPlaceholder)
	v, diags := r.scope.eval(attr.Expr, allowAll(refs)) // they are checked where the value is used
	r.add(diags)
	r.scope.locals[name] = v
}

// cycle reports a cycle of references once, and marks its members as done.
func (r *localResolver) cycle(name string) {
	start := len(r.path) - 1
	for r.path[start] != name {
		start--
	}
	members := r.path[start:]
	for _, member := range members {
		r.state[member] = localDone
	}
	attr := r.locals[name]
	detail := fmt.Sprintf("The local value %q refers to itself.", name)
	if len(members) > 1 {
		detail = fmt.Sprintf("These local values refer to each other: %s → %s.", strings.Join(members, " → "), name)
	}
	r.add(hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Circular reference", Detail: detail, Subject: attr.Expr.Range().Ptr(),
	}})
}
