package report

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (e entry) addToken() {
	t, written := read[core.Token](e)
	if !written {
		e.endRow("tokens", e.op.ID, map[string]string{
			"ended": stamp(e.rec.Txn.Meta.When()), "ended_by": e.rec.Txn.Meta.Principal,
		})
		return
	}
	limits := t.Services
	for _, p := range t.Permissions {
		limits = append(limits, "may: "+string(p))
	}
	e.updateRow("tokens", e.op.ID, t.Created, t.Expires, map[string]string{
		"name": t.Principal, "role": string(t.Role), "limits": english.Some(limits, mostNames), "by": t.CreatedBy,
		"until": stamp(t.Expires),
	})
}

func (e entry) addMember() {
	m, written := read[core.Member](e)
	if !written { // its certificates have expired
		e.endRow("members", e.op.ID, nil)
		for key, l := range e.c.lasting {
			if l.topic == "certificates" && l.row.Values["name"] == e.op.ID {
				_, id, _ := strings.Cut(key, "\x00")
				e.endRow("certificates", id, nil)
			}
		}
		return
	}

	// A machine that joins under the name of a removed one must not erase that removal.
	former := e.c.lasting["members\x00"+e.op.ID]
	hasRejoined := former != nil && !former.till.IsZero() && m.State != core.MemberRemoved
	if hasRejoined && e.c.edition != editionWithoutRejoins {
		e.endRow("members", e.op.ID, nil)
	}

	var left time.Time
	if m.State == core.MemberRemoved {
		left = m.Since
	}
	e.updateRow("members", e.op.ID, m.Joined, left, map[string]string{
		"name": m.Name, "role": string(m.Role), "state": string(m.State), "until": stamp(left), "why": m.Reason,
	})
	for _, cert := range m.Certificates {
		values := map[string]string{"name": m.Name, "serial": cert.Serial, "until": stamp(cert.NotAfter)}
		if cert.Revoked {
			values["revoked"] = "yes"
		}
		e.updateRow("certificates", cert.Serial, e.rec.Txn.Meta.When(), cert.NotAfter, values)
	}
}
