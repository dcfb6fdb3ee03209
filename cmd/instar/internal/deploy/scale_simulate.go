package deploy

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/scale"
)

func (u commands) simulateCommand() *cli.Command {
	return &cli.Command{
		Name: "simulate", Usage: "simulate a scale block with past measurements", ArgsUsage: "FILE|DIR…",
		Description: "Shows how the services would have scaled with the scale blocks of the files. Changes nothing.\n" +
			"Nodes keep measurements for one hour; a metrics driver keeps them longer.\n\nExamples:\n" +
			"  instar scale simulate shop.hcl -since 30m\n  instar scale simulate shop.hcl -since 7d",
		Flags:  append(declaration.Flags(), &cli.DurationFlag{Name: "since", Usage: "how far back", Value: time.Hour}),
		Action: connect.Action(u.simulate),
	}
}

// simulated is the simulation for one service.
type simulated struct {
	Service string `json:"service"`
	scale.Simulation
}

func (u commands) simulate(c *cli.Context, api *client.Client) error {
	drivers, err := declaration.FetchDrivers(c.Context, api)
	if err != nil {
		return err
	}
	set, err := declaration.Evaluate(u.UI, c, drivers)
	if err != nil {
		return err
	}
	out := []simulated{}
	for i := range set.Services {
		d := &set.Services[i]
		if d.Scale == nil {
			continue
		}
		s, err := api.SimulateScaling(c.Context, d.Name, d.Scale, c.Duration("since"))
		if err != nil {
			return err
		}
		out = append(out, simulated{d.Name, s})
	}
	if len(out) == 0 {
		return ui.Failed("no service in these files has a scale block")
	}
	return u.Show(c, out, func() error {
		for i := range out {
			if err := u.printSimulation(&out[i], c.Duration("since")); err != nil {
				return err
			}
		}
		return nil
	})
}

func (u commands) printSimulation(s *simulated, since time.Duration) error {
	if len(s.Steps) == 0 {
		u.Say("%s   no measurements yet\n", u.Style.Bold("service "+s.Service))
		return nil
	}
	load, count, was := make([]float64, len(s.Steps)), make([]float64, len(s.Steps)), make([]float64, len(s.Steps))
	most := 1.
	for i := range s.Steps {
		load[i], count[i], was[i] = s.Steps[i].Load, float64(s.Steps[i].Count), float64(s.Steps[i].Was)
		most = max(most, load[i], count[i], was[i])
	}
	from, to := s.Steps[0].At, s.Steps[len(s.Steps)-1].At
	u.Say("%s   %s to %s, 0 to %s instances\n", u.Style.Bold("service "+s.Service), table.Clock(from), table.Clock(to),
		digits(math.Ceil(most)))
	source := "the measurements of nodes"
	if len(s.Sources) > 0 {
		source = strings.Join(s.Sources, ", ")
	}
	u.Say("from %s", source)
	if there := to.Sub(from); there < since*9/10 {
		u.Say("; no data before %s, although -since is %s", table.Clock(from), table.Span(since))
	}
	u.Say("\n\n")
	t := table.New("", "", "INSTANCE HOURS", "TOO FEW DURING", "CHANGES")
	t.Row("load", bars(load, most))
	t.Row("with this declaration", bars(count, most), digits(s.Hours), table.Span(s.Short.Std()), fmt.Sprint(s.Changes))
	t.Row("as it was", bars(was, most), digits(s.WasHours), table.Span(s.WasShort.Std()))
	return t.Write(u.Out, u.Style)
}

// chartWidth is how many characters a chart has at most.
const chartWidth = 60

// bars draws values from 0 to most. A character shows the highest of its values.
func bars(values []float64, most float64) string {
	levels := []rune(" ▁▂▃▄▅▆▇█")
	width := min(chartWidth, len(values))
	var out strings.Builder
	for i := range width {
		highest := 0.
		for _, v := range values[i*len(values)/width : (i+1)*len(values)/width] {
			highest = max(highest, v)
		}
		out.WriteRune(levels[min(int(math.Ceil(highest/most*float64(len(levels)-1))), len(levels)-1)])
	}
	return out.String()
}
