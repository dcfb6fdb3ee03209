package audit

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/recorddiff"
)

// historyOf reads former values with requests that older daemons answer, too.
func historyOf(api *client.Client) recorddiff.History {
	return recorddiff.History{
		Object: api.StoredObject,
		Record: func(ctx context.Context, seq uint64) (core.Record, error) {
			r, err := api.Record(ctx, seq)
			return r.Record, err
		},
	}
}

func (u commands) printRecords(ctx context.Context, h recorddiff.History, records []core.Record) error {
	t := table.New("SEQ", "TIME", "WHO", "VERB", "WHAT", "WHY")
	for i := range records {
		r := &records[i]
		m := &r.Txn.Meta
		t.Row(strconv.FormatUint(r.Seq, 10), m.When().Local().Format(time.DateTime), table.Clean(m.Principal),
			table.Clean(m.Verb), table.ShortDigests(h.Summarize(ctx, r, ui.DescribeChange)), table.Abbreviate(m.Reason))
	}
	return t.Write(u.Out, u.Style)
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
		u.printChanges(historyOf(api).Changes(c.Context, &r.Record))
		return u.printWrites(&r.Record)
	})
}

func (u commands) printMeta(r *core.Record) {
	m := &r.Txn.Meta
	u.Say("%s   %s\n", u.Style.Bold(fmt.Sprintf("record %d", r.Seq)), m.When().Local().Format(time.RFC3339Nano))
	u.Say("  who   %s\n  what  %s\n", table.Clean(m.Principal), table.Clean(m.Verb))
	if m.Reason != "" {
		u.Say("  why   %s\n", table.Clean(m.Reason))
	} else if !recorddiff.IsOwnWork(r) {
		u.Say("  why   no reason was given\n")
	}
	if !m.Clock.IsZero() {
		u.Say("  dated %s in the log, whose times never go back\n", m.Time.Local().Format(time.RFC3339Nano))
	}
}

func (u commands) printChanges(changes []recorddiff.ObjectChange) {
	u.Say("\n")
	for _, c := range changes {
		u.Say("%s %s\n", u.Style.Bold(table.ShortDigests(c.Object)), c.Action)
		u.PrintDiff(c.Diff)
		if c.Unknown != "" {
			u.Say("  %s what else differs is not known: %s\n", u.Style.Warn("!"), table.Clean(c.Unknown))
		}
	}
}

// printWrites prints a record as it is stored.
func (u commands) printWrites(r *core.Record) error {
	u.Say("\n%s\n", u.Style.Faint("The record as it is stored, with the leaf "+r.LeafHash.String()))
	for i := range r.Txn.Ops {
		switch o := &r.Txn.Ops[i]; {
		case recorddiff.IsCondition(o):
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
