package report

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
)

func (e entry) addPolicy() {
	p, written := read[core.Policy](e)
	if !written {
		return
	}
	id := func(version int) string { return fmt.Sprintf("%s/%d", p.Name, version) }
	if !p.Deleted.IsZero() {
		e.endRow("policies", id(p.Version), map[string]string{"until": stamp(e.rec.Txn.Meta.When())})
		return
	}
	e.endRow("policies", id(p.Version-1), map[string]string{"until": stamp(e.rec.Txn.Meta.When())})
	e.updateRow("policies", id(p.Version), e.rec.Txn.Meta.When(), time.Time{}, map[string]string{
		"policy": p.Name, "version": strconv.Itoa(p.Version), "level": string(p.Spec.Level),
		"rule": ruleText(&p.Spec), "by": p.By,
	})
}

// ruleText describes the requirement of a policy.
func ruleText(s *core.PolicySpec) string {
	text := s.Require
	if s.Rule != nil {
		options := *s.Rule
		options.Name = ""
		text = s.Rule.Name
		data, err := json.Marshal(options)
		if plain := string(data); err == nil && plain != `{"name":""}` {
			text += " {" + plain[len(`{"name":"",`):]
		}
	}
	if s.Applies != "" {
		text = "if " + s.Applies + ": " + text
	}
	return text
}

func (e entry) addRefusal() {
	r, written := read[core.PolicyRefusal](e)
	if !written {
		return
	}
	e.addEvent("refusals", strconv.FormatUint(e.rec.Seq, 10)+"/"+e.op.ID, map[string]string{
		"who": r.By, "did": r.Verb, "service": r.Service, "policy": fmt.Sprintf("%s, version %d", r.Policy, r.Version),
		"message": r.Message,
	})
}

func (e entry) addException() {
	x, written := read[core.PolicyException](e)
	if !written {
		e.endRow("exceptions", e.op.ID, map[string]string{"ended": stamp(e.rec.Txn.Meta.When())})
		return
	}
	e.updateRow("exceptions", e.op.ID, x.Since, x.Until, map[string]string{
		"policy": x.Policy, "service": x.Service, "by": x.By, "why": x.Reason, "until": stamp(x.Until), "id": x.ID,
	})
}

func (e entry) addViolation() {
	v, written := read[core.PolicyViolation](e)
	if !written {
		e.endRow("violations", e.op.ID, map[string]string{"until": stamp(e.rec.Txn.Meta.When())})
		return
	}
	e.updateRow("violations", e.op.ID, v.Since, time.Time{}, map[string]string{
		"service": v.Service, "policy": fmt.Sprintf("%s, version %d", v.Policy, v.Version), "level": string(v.Level),
		"message": v.Message, "exception": v.Exception,
	})
}
