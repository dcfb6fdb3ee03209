package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"github.com/instarhq/instar/core"
)

// Evaluate returns a verdict for each policy that a service breaks, sorted by service and policy.
func (s *Set) Evaluate(q *Question) []core.PolicyVerdict {
	var verdicts []core.PolicyVerdict
	for _, i := range newInputs(q) {
		for p := range s.policies {
			if v, kept := s.policies[p].evaluate(i); !kept {
				v.Exception = q.findException(v.Policy, v.Service, i.service.declaredName())
				verdicts = append(verdicts, v)
			}
		}
	}
	slices.SortFunc(verdicts, func(a, b core.PolicyVerdict) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Policy, b.Policy))
	})
	return verdicts
}

// Denied returns the verdicts that refuse the change.
func Denied(verdicts []core.PolicyVerdict) []core.PolicyVerdict {
	var denied []core.PolicyVerdict
	for i := range verdicts {
		if v := &verdicts[i]; v.Level == core.PolicyDenies && v.Exception == "" {
			denied = append(denied, *v)
		}
	}
	return denied
}

// findException returns the id of the exception that lets a service break a policy now. If there are several, it
// returns the one that ends last.
func (q *Question) findException(policy string, names ...string) string {
	var best *core.PolicyException
	for i := range q.Exceptions {
		e := &q.Exceptions[i]
		if e.Policy != policy || !slices.Contains(names, e.Service) || q.Now.Before(e.Since) || !q.Now.Before(e.Until) {
			continue
		}
		if best == nil || e.Until.After(best.Until) || e.Until.Equal(best.Until) && e.ID < best.ID {
			best = e
		}
	}
	if best == nil {
		return ""
	}
	return best.ID
}

// declaredName returns the name of a member's ensemble, so that a service escapes no policy by becoming one.
func (s *Service) declaredName() string {
	if spec := s.Declared.Spec; spec != nil && spec.Ensemble != nil {
		return spec.Ensemble.Name
	}
	return s.Name
}

// input has the values of the variables for the evaluation of one service.
type input struct {
	*Question
	service *Service
	isSmall bool // the cost of plain conditions need not be counted

	declared, previous, change, now, nodes ref.Val // values of the variables
}

func newInputs(q *Question) []*input {
	nodes := slices.Clone(q.Nodes)
	slices.SortFunc(nodes, func(a, b core.Node) int { return strings.Compare(a.Name, b.Name) })
	all := list("nodes", "", nodeKind, func(n []core.Node) []core.Node { return n }).get(nodes)
	out := make([]*input, len(q.Services))
	for i := range q.Services {
		s := &q.Services[i]
		one := &input{
			Question: q, service: s, nodes: all, now: types.Timestamp{Time: q.Now.UTC()},
			declared: serviceKind.of(&stateSource{&s.Declared, s.declaredName()}),
			previous: types.NullValue, change: types.NullValue,
		}
		if s.Previous != nil {
			one.previous = serviceKind.of(&stateSource{s.Previous, s.declaredName()})
		}
		if q.Change != nil {
			one.change = changeKind.of(&changeSource{q.Change, s.Differences})
		}
		one.isSmall = one.countElements() <= maxPlainElements
		out[i] = one
	}
	return out
}

// ResolveName implements interpreter.Activation.
func (i *input) ResolveName(name string) (any, bool) {
	switch name {
	case "service":
		return i.declared, true
	case "previous":
		return i.previous, true
	case "change":
		return i.change, true
	case "now":
		return i.now, true
	case "nodes":
		return i.nodes, true
	}
	return nil, false
}

// Parent implements interpreter.Activation.
func (i *input) Parent() interpreter.Activation { return nil }

// evaluate returns the verdict if the service breaks the policy.
func (p *compiled) evaluate(i *input) (v core.PolicyVerdict, kept bool) {
	if i.Change == nil && p.ofChanges {
		return v, true
	}
	kept, why, err := p.isKept(i)
	if kept {
		return v, true
	}
	v = core.PolicyVerdict{
		Policy: p.Name, Version: p.Version, Service: i.service.Name, Level: p.Spec.Level, Message: p.Spec.Message,
	}
	switch {
	case err != nil:
		v.Failure = err.Error()
	case v.Message == "":
		v.Message = why
	case p.rule != nil:
		v.Message += ": " + why
	}
	return v, false
}

func (p *compiled) isKept(i *input) (kept bool, why string, err error) {
	if p.applies != nil {
		if is, err := p.applies.holds(i); err != nil || !is {
			return err == nil, "", withPrefix("applies", err)
		}
	}
	if p.broken != "" {
		return false, "", errors.New(p.broken)
	}
	if p.rule != nil {
		why = p.rule.check(i)
		return why == "", why, nil
	}
	kept, err = p.require.holds(i)
	if kept || err != nil {
		return kept, "", withPrefix("require", err)
	}
	return false, "it does not hold: " + strings.Join(strings.Fields(p.Spec.Require), " "), nil
}

func withPrefix(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

// holds reports whether the condition is true.
func (c *condition) holds(i *input) (bool, error) {
	program := c.program
	if i.isSmall && c.quick != nil {
		program = c.quick
	}
	value, _, err := program.Eval(i)
	if err != nil {
		return false, explainFailure(err)
	}
	is, isBool := value.(types.Bool)
	if !isBool {
		return false, fmt.Errorf("it is neither true nor false but %v", value)
	}
	return bool(is), nil
}
