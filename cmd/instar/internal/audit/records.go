package audit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// ownPrincipals are the beginnings of the principals under which instar records its own work.
var ownPrincipals = []string{"controller", "autoscaler", "patcher", "agent:"}

func isOwnWork(r *core.Record) bool {
	isOwn := func(prefix string) bool { return strings.HasPrefix(r.Txn.Meta.Principal, prefix) }
	return slices.ContainsFunc(ownPrincipals, isOwn)
}

func (u commands) printRecords(h history, records []core.Record) error {
	t := table.New("SEQ", "TIME", "WHO", "VERB", "WHAT", "WHY")
	for i := range records {
		r := &records[i]
		m := &r.Txn.Meta
		t.Row(strconv.FormatUint(r.Seq, 10), m.When().Local().Format(time.DateTime), table.Clean(m.Principal),
			table.Clean(m.Verb), h.summarize(r), table.Abbreviate(m.Reason))
	}
	return t.Write(u.Out, u.Style)
}

// summarize says in a line what a record changes. For instar's own work it only names an object: that needs no request.
func (h history) summarize(r *core.Record) string {
	const mostCompared = 3
	ops := mainOps(r)
	if len(ops) == 0 {
		return ""
	}

	text := nameOf(&ops[0], nil, attributesOf(ops[0].Value))
	for i := 0; i < min(len(ops), mostCompared) && !isOwnWork(r); i++ {
		if c := h.changeOf(r.Seq, &ops[i]); c.action != changed || len(c.diff) > 0 {
			text = c.summary()
			break
		}
	}
	if len(ops) > 1 {
		text += fmt.Sprintf(" (+%d)", len(ops)-1)
	}
	return text
}

func (u commands) auditShow(c *cli.Context, api *client.Client, text string) error {
	seq, err := strconv.ParseUint(text, 10, 64)
	if err != nil || seq == 0 {
		return ui.Usage("%q is not the number of a record", text)
	}
	r, err := api.Record(c.Context, seq)
	if err != nil {
		return err
	}

	return u.Show(c, r, func() error {
		u.printMeta(&r.Record)
		u.printChanges(history{c.Context, api}, &r.Record)
		return u.printWrites(&r.Record)
	})
}

func (u commands) printMeta(r *core.Record) {
	m := &r.Txn.Meta
	u.Say("%s   %s\n", u.Style.Bold(fmt.Sprintf("record %d", r.Seq)), m.When().Local().Format(time.RFC3339Nano))
	u.Say("  who   %s\n  what  %s\n", table.Clean(m.Principal), table.Clean(m.Verb))
	if m.Reason != "" {
		u.Say("  why   %s\n", table.Clean(m.Reason))
	} else if !isOwnWork(r) {
		u.Say("  why   no reason was given\n")
	}
	if !m.Clock.IsZero() {
		u.Say("  dated %s in the log, whose times never go back\n", m.Time.Local().Format(time.RFC3339Nano))
	}
}

func (u commands) printChanges(h history, r *core.Record) {
	u.Say("\n")
	for _, o := range mainOps(r) {
		c := h.changeOf(r.Seq, &o)
		if c.action == changed && len(c.diff) == 0 {
			continue
		}

		declared, err := h.declaredChanges(r.Seq, &o, &c)
		u.Say("%s %s\n", u.Style.Bold(c.object), c.action)
		u.PrintDiff(append(c.diff, declared...))
		if err != nil {
			u.Say("  %s what else differs is not known: %s\n", u.Style.Warn("!"), table.Clean(err.Error()))
		}
	}
}

// printWrites prints a record as it is stored.
func (u commands) printWrites(r *core.Record) error {
	u.Say("\n%s\n", u.Style.Faint("The record as it is stored, with the leaf "+r.LeafHash.String()))
	for i := range r.Txn.Ops {
		switch o := &r.Txn.Ops[i]; {
		case isCondition(o):
			u.Say("\n%s %s/%s did not exist\n", u.Style.Faint("while"), o.Kind, table.Clean(o.ID))
		case o.Delete:
			u.Say("\n%s %s/%s\n", u.Style.Bad("deletes"), o.Kind, table.Clean(o.ID))
		default:
			data, err := ui.ToYAML(o.Value)
			if err != nil {
				return fmt.Errorf("%s %s: %w", o.Kind, o.ID, err)
			}
			u.Say("\n%s %s/%s\n%s", u.Style.Good("writes"), o.Kind, table.Clean(o.ID), data)
		}
	}
	return nil
}
