package deploy

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// pause is how long automatic scaling stops by default.
const pause = time.Hour

func (u commands) scaleCommand() *cli.Command {
	reason := &cli.StringFlag{Name: "reason", Usage: "why; shown with the pause, and kept in the audit log"}
	return &cli.Command{
		Name: "scale", Usage: "automatic scaling: explain, list, simulate, pause, resume", Subcommands: []*cli.Command{
			{
				Name: "explain", Usage: "show why a service has its current number of instances", ArgsUsage: "SERVICE",
				Description: "Shows the latest measurements, how many instances they require, which limits apply, and at " +
					"which load the\n" +
					"number would change.\n\nExample:\n  instar scale explain web",
				Action: connect.OneArgument("service", u.scaleExplain),
			},
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list services that scale automatically",
				Description: "Example:\n  instar scale list",
				Action:      connect.NoArgument(u.scaleList),
			},
			u.simulateCommand(),
			{
				Name: "pause", Usage: "stop automatic scaling for a while", ArgsUsage: "SERVICE",
				Description: "The number of instances stays as it is. To set another one: instar service scale SERVICE " +
					"COUNT -for 1h\n\nExample:\n  instar scale pause web -for 2h -reason \"load test\"",
				Flags:  []cli.Flag{&cli.DurationFlag{Name: "for", Usage: "how long", Value: pause}, reason},
				Action: connect.OneArgument("service", u.scalePause),
			},
			{
				Name: "resume", Usage: "end a pause, or a number that was set with -for", ArgsUsage: "SERVICE",
				Description: "Example:\n  instar scale resume web",
				Flags:       []cli.Flag{reason}, Action: connect.OneArgument("service", u.scaleResume),
			},
		},
	}
}

func (u commands) scaleList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Scalings, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("SERVICE", "INSTANCES", "SCALES", "FOLLOWS")
		for i := range items {
			v := &items[i]
			t.Row(v.Service, strconv.Itoa(v.Count), u.scales(v), table.List(follows(&v.Spec)))
		}
		if t.Len() == 0 {
			u.Tell("no service scales automatically; a scale block in its declaration enables that\n")
			return nil
		}
		return t.Write(u.Out, u.Style)
	})
}

// follows lists what determines the number of instances: "cpu 70%, requests 120/s".
func follows(s *core.ScaleSpec) []string {
	var out []string
	for i := range s.Targets {
		out = append(out, s.Targets[i].Name+" "+amount(s.Targets[i].Measure, s.Targets[i].Value))
	}
	for i := range s.Steps {
		out = append(out, "step "+s.Steps[i].Name)
	}
	for i := range s.Schedules {
		out = append(out, "schedule "+s.Schedules[i].Name)
	}
	for i := range out[:max(0, len(out)-1)] {
		out[i] += ","
	}
	return out
}

// scales returns the range in which a service scales, and whether scaling is paused: "2–40", "2–40, paused until
// 14:03".
func (u commands) scales(v *core.ScalingView) string {
	if v == nil {
		return ""
	}
	out := fmt.Sprintf("%d–%d", v.Min, v.Max)
	if len(v.Schedules) > 0 {
		out += " (" + strings.Join(v.Schedules, ", ") + ")"
	}
	switch o := v.Override; {
	case o != nil && o.Count != nil:
		out = u.Style.Warn(fmt.Sprintf("%s, fixed at %d until %s", out, *o.Count, table.Clock(o.Until)))
	case o != nil:
		out = u.Style.Warn(fmt.Sprintf("%s, paused until %s", out, table.Clock(o.Until)))
	case v.Spec.Mode == core.ScaleObserves:
		out += ", only observes"
	}
	return out
}

func (u commands) scaleExplain(c *cli.Context, api *client.Client, name string) error {
	e, err := api.ExplainScaling(c.Context, name)
	if err != nil {
		return err
	}
	return u.Show(c, e, func() error { return u.printExplanation(&e) })
}

func (u commands) printExplanation(e *core.ScalingExplanation) error {
	d := &e.Decision
	u.Tell("%s   %s   scales %s\n",
		u.Style.Bold("service "+e.Scaling.Service), english.Count(e.Scaling.Count, "instance"), u.scales(&e.Scaling))
	u.Tell("%s\n", table.Clean(d.Text))
	if d.Start > 0 && e.Scaling.Spec.CanBeEmpty() {
		u.Tell("at zero instances, the first request waits about %s until an instance serves\n",
			d.Start.Std().Round(100*time.Millisecond))
	}
	if len(d.Readings) > 0 {
		u.Say("\n")
		var unknown []string
		t := table.New("METRIC", "PER INSTANCE", "TARGET", "WANTS", "MORE ABOVE", "FEWER BELOW")
		for i := range d.Readings {
			r := &d.Readings[i]
			measure := measureOf(&e.Scaling.Spec, i)
			if r.Failure != "" {
				t.Row(r.Name, u.Style.Bad("unknown"), amount(measure, r.Value))
				unknown = append(unknown, r.Name+": "+table.Clean(r.Failure))
				continue
			}
			if measure == core.MeasureFit { // the sentence above has its reason
				t.Row(r.Name, "–", "–", strconv.Itoa(r.Wants), "–", "–")
				continue
			}
			now := amount(measure, r.Load/float64(max(r.Instances, 1)))
			if r.Instances == 0 && r.Starting > 0 {
				now = "warming up"
			} else if r.Missing > 0 {
				now += u.Style.Warn(fmt.Sprintf(" (%d of %d known)", r.Instances, r.Instances+r.Missing))
			}
			t.Row(r.Name, now, amount(measure, r.Value), strconv.Itoa(r.Wants), threshold(measure, r.OutAbove),
				threshold(measure, r.InBelow))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		for _, line := range unknown {
			u.Tell("%s %s\n", u.Style.Bad("!"), line)
		}
	}
	if o := e.Scaling.Override; o != nil {
		what, why := "paused", ""
		if o.Count != nil {
			what = "fixed"
		}
		if o.Reason != "" {
			why = ": " + table.Clean(o.Reason)
		}
		u.Tell("\n%s %s by %s at %s%s; to resume: instar scale resume %s\n",
			u.Style.Warn("!"), what, table.Clean(o.By), table.Clock(o.Since), why, e.Scaling.Service)
	}
	if l := e.Last; l != nil {
		u.Tell("\nlast change %s, %d → %d: %s\n", table.Ago(l.At), l.From, l.To, table.Clean(l.Text))
	}
	return nil
}

// measureOf returns the measure of the i-th reading. The readings of targets come first, then those of steps.
func measureOf(s *core.ScaleSpec, i int) core.ScaleMeasure {
	switch {
	case i < len(s.Targets):
		return s.Targets[i].Measure
	case i < len(s.Targets)+len(s.Steps):
		return s.Steps[i-len(s.Targets)].Measure
	}
	return core.MeasureQuery
}

func threshold(m core.ScaleMeasure, v float64) string {
	if v == 0 {
		return "–"
	}
	return amount(m, v)
}

// amount formats a number in the unit of its measure.
func amount(m core.ScaleMeasure, v float64) string {
	switch m {
	case core.MeasureCPU, core.MeasureMemory:
		return digits(v*100) + "%"
	case core.MeasureRequests:
		return digits(v) + "/s"
	case core.MeasureLatency:
		return time.Duration(v * float64(time.Second)).Round(100 * time.Microsecond).String()
	}
	return digits(v)
}

func digits(v float64) string {
	switch {
	case math.Abs(v) >= 100:
		v = math.Round(v)
	case math.Abs(v) >= 1:
		v = math.Round(v*10) / 10
	default:
		v = math.Round(v*1000) / 1000
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

func (u commands) scalePause(c *cli.Context, api *client.Client, name string) error {
	lasts := c.Duration("for")
	a, err := api.OverrideScaling(c.Context, connect.Write(c), name, nil, lasts)
	if err != nil {
		return err
	}
	return u.Done(c, a, "service %s does not scale automatically until %s (record %d); to resume earlier: instar "+
		"scale resume %s", name, table.Clock(time.Now().Add(lasts)), a.Receipt.Seq, name)
}

func (u commands) scaleResume(c *cli.Context, api *client.Client, name string) error {
	a, err := api.ResumeScaling(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, fmt.Sprintf("service %s scales automatically again", name), nil)
}
