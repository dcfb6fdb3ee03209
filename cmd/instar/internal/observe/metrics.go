package observe

import (
	"cmp"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/guptarohit/asciigraph"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) metricsCommand() *cli.Command {
	return &cli.Command{Name: "metrics", Usage: "metrics of nodes and services: query", Subcommands: []*cli.Command{{
		Name: "query", Usage: "run a PromQL query and draw the result", ArgsUsage: "PROMQL",
		Description: "Queries the metrics targets of all nodes, and shows the most complete answer. A – means that " +
			"the value is missing.\n\n" +
			"Examples:\n  instar metrics query 'sum by (service) (instar_instance_requests_per_second)'\n" +
			"  instar metrics query 'sum(rate(http_requests_total[5m]))' -since 24h -target prometheus/main",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "since", Value: time.Hour, Usage: "how far back to begin"},
			&cli.DurationFlag{Name: "step", Usage: "the interval between values", DefaultText: "1/60 of -since"},
			&cli.StringFlag{Name: "target", Usage: "only this metrics target: `NAME`, or DRIVER/NAME"},
		},
		Action: connect.OneArgument("query", u.metricsQuery),
	}}}
}

func (u commands) metricsQuery(c *cli.Context, api *client.Client, text string) error {
	q := core.MetricsQuery{Text: text, Target: c.String("target"), Window: c.Duration("since"), Step: c.Duration("step")}
	if q.Window <= 0 || q.Step < 0 {
		return ui.Usage("-since must be greater than 0, and -step not negative (example: -since 24h -step 5m)")
	}
	answer, err := api.QueryMetrics(c.Context, q)
	if err != nil {
		return err
	}
	return u.Show(c, answer, func() error { return u.metricsAnswer(&answer) })
}

// drawn is the maximum number of series in a chart.
const drawn = 6

// marks distinguish the lines of a chart without colours.
var marks = []string{"•", "+", "x", "o", "#", "*"}

// paints are the colours of the lines.
var paints = []asciigraph.AnsiColor{
	asciigraph.Green, asciigraph.Yellow, asciigraph.Blue, asciigraph.Red, asciigraph.Magenta, asciigraph.Cyan,
}

func (u commands) metricsAnswer(a *core.MetricsAnswer) error {
	if len(a.Series) == 0 {
		u.Say("no data from %s to %s in %s on %s\n",
			a.From.Local().Format(time.DateTime), a.To.Local().Format(time.DateTime), a.Target, a.Node)
		return nil
	}
	switch a.Status {
	case core.MetricsPartial:
		u.Say("%s\n", u.Style.Warn("some data is missing"))
	case core.MetricsStale:
		u.Say("%s\n", u.Style.Warn("the latest data is:"))
	}
	lines := make([]line, len(a.Series))
	for n := range a.Series {
		lines[n] = newLine(&a.Series[n])
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(b.last, a.last) })
	if a.Status != core.MetricsStale && len(a.Series[0].Samples) > 1 {
		u.Say("%s\n\n", u.chart(a, lines[:min(drawn, len(lines))]))
	}
	t := table.New("", "SERIES", "LAST", "MIN", "MEAN", "MAX")
	for n, l := range lines {
		t.Row(u.lineMark(n, len(lines)), l.name, quantity(l.last), quantity(l.least), quantity(l.mean), quantity(l.most))
	}
	return t.Write(u.Out, u.Style)
}

// line is a series with its statistics; NaN means that there is no value.
type line struct {
	name                    string
	samples                 []core.MetricsSample
	last, least, mean, most float64
}

func newLine(s *core.MetricsSeries) line {
	l := line{
		name: seriesName(s.Labels), samples: s.Samples, last: math.NaN(), least: math.NaN(), mean: math.NaN(),
		most: math.NaN(),
	}
	sum, count := 0.0, 0
	for _, p := range s.Samples {
		if p.Value == nil {
			l.last = math.NaN()
			continue
		}
		if count == 0 {
			l.least, l.most = *p.Value, *p.Value
		}
		l.last, l.least, l.most = *p.Value, min(l.least, *p.Value), max(l.most, *p.Value)
		sum, count = sum+*p.Value, count+1
	}
	if count > 0 {
		l.mean = sum / float64(count)
	}
	return l
}

// seriesName writes labels as PromQL does.
func seriesName(labels map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if name != "__name__" {
			pairs = append(pairs, name+"="+strconv.Quote(labels[name]))
		}
	}
	return table.Clean(labels["__name__"] + "{" + strings.Join(pairs, ", ") + "}")
}

// quantity formats a number with four significant digits.
func quantity(v float64) string {
	size := math.Abs(v)
	switch {
	case math.IsNaN(v):
		return "–"
	case size != 0 && (size < 1e-3 || size >= 1e15):
		return strconv.FormatFloat(v, 'g', 4, 64)
	case size >= 1000:
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	short, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 4, 64), 64) // it has just been printed
	return strconv.FormatFloat(short, 'f', -1, 64)
}

// lineMark is the mark of the n-th line in a chart.
func (u commands) lineMark(n, all int) string {
	switch {
	case n >= drawn || all == 1 && !u.Style.Color:
		return ""
	case u.Style.Color:
		return u.Style.Own(paints[n].String() + "━" + asciigraph.Default.String())
	}
	return marks[n]
}

// chart draws lines over the whole time of the answer.
func (u commands) chart(a *core.MetricsAnswer, lines []line) string {
	width := 72
	if f, ok := u.Result.Stdout.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil {
			width = min(max(columns-14, 20), 120)
		}
	}
	data := make([][]float64, len(lines))
	for n := range lines {
		data[n] = spread(lines[n].samples, a.From, a.To, width)
	}
	clock := "15:04"
	if a.To.Sub(a.From) > 24*time.Hour {
		clock = "Jan 2"
	}
	options := []asciigraph.Option{
		asciigraph.Height(10), asciigraph.YAxisValueFormatter(quantity),
		asciigraph.XAxisRange(float64(a.From.Unix()), float64(a.To.Unix())), asciigraph.XAxisTickCount(5),
		asciigraph.XAxisValueFormatter(func(at float64) string { return time.Unix(int64(at), 0).Format(clock) }),
	}
	if u.Style.Color {
		options = append(options, asciigraph.SeriesColors(paints[:len(lines)]...))
	} else if len(lines) > 1 {
		sets := make([]asciigraph.CharSet, len(lines))
		for n := range sets {
			sets[n] = asciigraph.CreateCharSet(marks[n])
		}
		options = append(options, asciigraph.SeriesChars(sets...))
	}
	return u.Style.Own(asciigraph.PlotMany(data, options...))
}

// spread distributes samples over columns of equal time. A column has the last sample before its end, or NaN if that
// sample is older than the usual interval.
func spread(samples []core.MetricsSample, from, to time.Time, columns int) []float64 {
	distance := to.Sub(from) / time.Duration(columns)
	for n := 1; n < len(samples); n++ {
		if d := samples[n].At.Sub(samples[n-1].At); n == 1 || d < distance {
			distance = max(d, to.Sub(from)/time.Duration(columns))
		}
	}
	out, next := make([]float64, columns), 0
	for n := range out {
		at := from.Add(to.Sub(from) * time.Duration(n+1) / time.Duration(columns))
		for next < len(samples) && !samples[next].At.After(at) {
			next++
		}
		out[n] = math.NaN()
		if next > 0 && at.Sub(samples[next-1].At) < distance && samples[next-1].Value != nil {
			out[n] = *samples[next-1].Value
		}
	}
	return out
}
