package observe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// measuredEvery is the interval of new measurements.
const measuredEvery = 2500 * time.Millisecond

// orders are the values of -sort, with the figure of each.
var orders = map[string]func(*core.Figures) *float64{
	"cpu":       func(f *core.Figures) *float64 { return f.CPU },
	"memory":    func(f *core.Figures) *float64 { return f.Memory },
	"requests":  func(f *core.Figures) *float64 { return f.Requests },
	"errors":    func(f *core.Figures) *float64 { return f.Errors },
	"in_flight": func(f *core.Figures) *float64 { return f.InFlight },
	"latency":   func(f *core.Figures) *float64 { return f.Latency },
	"name":      func(*core.Figures) *float64 { return nil },
}

func (u commands) topCommand() *cli.Command {
	return &cli.Command{
		Name: "top", Usage: "show the load of services and instances, live",
		Description: "CPU is in cores, LATENCY is the 99th percentile. A – means that the measurement is missing.\n" +
			"Ctrl-C ends the display. Without a terminal, and with -o json or yaml, it prints once.\n\nExample:\n" +
			"  instar top -service shop -sort requests",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "service", Usage: "only this `SERVICE`"},
			&cli.StringFlag{
				Name: "sort", Usage: "sort by " + strings.Join(slices.Sorted(maps.Keys(orders)), ", "), Value: "cpu",
			},
			&cli.BoolFlag{Name: "once", Usage: "print once and end"},
		},
		Action: connect.NoArgument(u.top),
	}
}

func (u commands) top(c *cli.Context, api *client.Client) error {
	order := orders[c.String("sort")]
	if order == nil {
		return ui.Usage("instar top cannot sort by %q", c.String("sort")).
			WithHint("-sort takes one of %s", strings.Join(slices.Sorted(maps.Keys(orders)), ", "))
	}
	if u.IsTerminal && !ui.ForPrograms(c) && !c.Bool("once") {
		return u.topLive(c.Context, api, c.String("service"), order)
	}
	load, err := api.Load(c.Context, c.String("service"))
	if err != nil {
		return err
	}
	sortLoad(&load, order)
	return u.Show(c, load, func() error { return u.topTables(u.Out, &load) })
}

// topLive shows the latest figures on an alternate screen until the user interrupts.
func (u commands) topLive(
	ctx context.Context, api *client.Client, service string, order func(*core.Figures) *float64,
) error {
	load, err := api.Load(ctx, service) // errors of the command line appear before the screen is cleared
	if err != nil {
		return err
	}
	u.Say("%s", u.Style.Own("\x1b[?1049h\x1b[?25l"))
	defer u.Say("%s", u.Style.Own("\x1b[?25h\x1b[?1049l"))
	tick := time.NewTicker(measuredEvery)
	defer tick.Stop()
	for {
		sortLoad(&load, order)
		var page bytes.Buffer
		if err != nil {
			fmt.Fprintf(&page, "%s no answer since %s: %s\n",
				u.Style.Bad("!"), load.At.Local().Format(time.TimeOnly), table.Clean(err.Error()))
		}
		if err := u.topTables(&page, &load); err != nil {
			return err
		}
		u.Say("%s", u.onScreen(page.String()))
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		var next core.Load
		next, err = api.Load(ctx, service)
		if err == nil {
			load = next
		} else if ctx.Err() != nil || core.IsNotFound(err) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// onScreen draws a page over the previous one, cut to the height of the terminal.
func (u commands) onScreen(page string) string {
	lines := strings.Split(strings.TrimSuffix(page, "\n"), "\n")
	if _, height, err := term.GetSize(int(os.Stdout.Fd())); err == nil && height > 2 && len(lines) > height-1 {
		more := len(lines) - height + 2
		lines = append(lines[:height-2],
			fmt.Sprintf("… and %d more lines: -service shows one service, -once everything", more))
	}
	return u.Style.Own("\x1b[H") + strings.Join(lines, u.Style.Own("\x1b[K\n")) + u.Style.Own("\x1b[K\x1b[J")
}

// sortLoad sorts by a figure, the highest first, and missing ones last.
func sortLoad(load *core.Load, figure func(*core.Figures) *float64) {
	most := func(a, b *core.Figures) int {
		x, y := figure(a), figure(b)
		switch {
		case x != nil && y != nil:
			return cmp.Compare(*y, *x)
		case x != nil:
			return -1
		case y != nil:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(load.Services, func(a, b core.ServiceLoad) int { return most(&a.Figures, &b.Figures) })
	slices.SortStableFunc(load.Instances, func(a, b core.InstanceLoad) int { return most(&a.Figures, &b.Figures) })
}

func (u commands) topTables(w io.Writer, load *core.Load) error {
	for _, node := range slices.Sorted(maps.Keys(load.Missing)) {
		fmt.Fprintf(w, "%s no measurements from node %s: %s\n", u.Style.Warn("!"), node, table.Clean(load.Missing[node]))
	}
	if len(load.Services) == 0 {
		fmt.Fprintf(w, "no services; declare one with: instar apply FILE\n")
		return nil
	}
	columns := []string{"CPU", "MEMORY", "REQUESTS/S", "ERRORS/S", "IN FLIGHT", "LATENCY"}
	services := table.New(append([]string{"SERVICE", "INSTANCES"}, columns...)...)
	for i := range load.Services {
		s := &load.Services[i]
		services.Row(append([]string{s.Service, strconv.Itoa(s.Instances)}, u.figures(&s.Figures)...)...)
	}
	if err := services.Write(w, u.Style); err != nil || len(load.Instances) == 0 {
		return err
	}
	fmt.Fprintf(w, "\n")
	instances := table.New(append([]string{"INSTANCE", "REVISION", "NODE"}, columns...)...)
	for i := range load.Instances {
		inst := &load.Instances[i]
		instances.Row(append([]string{inst.Instance, strconv.Itoa(inst.Revision), inst.Node}, u.figures(&inst.Figures)...)...)
	}
	return instances.Write(w, u.Style)
}

func (u commands) figures(f *core.Figures) []string {
	text := func(v *float64, format func(float64) string) string {
		if v == nil {
			return "–"
		}
		return format(*v)
	}
	failed := text(f.Errors, rate)
	if f.Errors != nil && *f.Errors > 0 {
		failed = u.Style.Bad(failed)
	}
	return []string{
		text(f.CPU, func(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }),
		text(f.Memory, func(v float64) string { return table.Size(int64(v)) }),
		text(f.Requests, rate), failed,
		text(f.InFlight, func(v float64) string { return strconv.FormatFloat(v, 'f', 0, 64) }),
		text(f.Latency, func(v float64) string {
			return time.Duration(v * float64(time.Second)).Round(time.Millisecond / 10).String()
		}),
	}
}

// rate formats requests per second, below 100 with one decimal.
func rate(v float64) string {
	if v < 100 {
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 0, 64)
}
