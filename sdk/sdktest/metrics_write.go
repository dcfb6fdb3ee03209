package sdktest

import (
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

// writeChecks returns the checks for drivers with the capability "write".
func writeChecks(open func(T) MetricsFixture) []Check {
	return []Check{
		{"write/stored", "Query by a metric's name returns the samples that Write has stored", func(t T) {
			w := newWriting(t, open(t))
			if err := w.Write(t.Context(), w.series("a", w.sample(2, 7), w.sample(0, 8))); err != nil {
				t.Fatalf("Write: %v", err)
			}
			w.wants(t, "a", 8)
		}},
		{
			"write/repeated", "samples that exist already or are too old cause no error, and the others of the batch are stored",
			func(t T) {
				w := newWriting(t, open(t))
				first := w.series("a", w.sample(4, 6), w.sample(2, 7))
				ancient := sdk.Sample{At: w.query.At.AddDate(-30, 0, 0), Value: 1}
				for _, batch := range [][]sdk.Series{
					first, first, w.series("a", ancient),
					slices.Concat(first, w.series("old", ancient), w.series("a", w.sample(0, 8)), w.series("b", w.sample(0, 9))),
				} {
					if err := w.Write(t.Context(), batch); err != nil {
						t.Fatalf("Write: %v", err)
					}
				}
				w.wants(t, "a", 8)
				w.wants(t, "b", 9)
			},
		},
		{
			"write/nameless", "series without a name are InvalidConfig at series, and the others of the batch are stored",
			func(t T) {
				w := newWriting(t, open(t))
				nameless := sdk.Series{Labels: map[string]string{"part": "nameless"}, Samples: []sdk.Sample{w.sample(0, 1)}}
				batch := slices.Concat([]sdk.Series{nameless}, w.series("a", w.sample(0, 8)))
				wantInvalid(t, w.Write(t.Context(), batch), "series")
				w.wants(t, "a", 8)
			},
		},
	}
}

// writing has a driver that stores samples, and the metric that a check writes.
type writing struct {
	sdk.MetricsWriter
	driver sdk.Metrics
	query  sdk.Query // for the metric
}

func newWriting(t T, f MetricsFixture) writing {
	t.Helper()
	if !slices.Contains(describe(t.Context(), t, f.Driver).Capabilities, sdk.CapWrite) {
		t.Skipf("not run: the driver does not declare capability %q", sdk.CapWrite)
	}
	writer, ok := f.Driver.(sdk.MetricsWriter)
	if !ok {
		t.Fatalf("the driver declares capability %q, but does not implement sdk.MetricsWriter", sdk.CapWrite)
	}
	q := f.Query
	q.Text = strings.ReplaceAll(newID("conformance"), "-", "_")
	if q.Step <= 0 {
		q.Step = q.Window / 10
	}
	return writing{writer, f.Driver, q}
}

// sample returns a sample that is some steps before the end of the window.
func (w writing) sample(before int, value float64) sdk.Sample {
	return sdk.Sample{At: w.query.At.Add(-time.Duration(before) * w.query.Step), Value: value}
}

// series returns one series of the metric, with a label for its part.
func (w writing) series(part string, samples ...sdk.Sample) []sdk.Series {
	return []sdk.Series{{Labels: map[string]string{sdk.LabelName: w.query.Text, "part": part}, Samples: samples}}
}

// wants checks that a query returns a part of the metric, with a value at the end of the window.
func (w writing) wants(t T, part string, value float64) {
	t.Helper()
	r, err := w.driver.Query(t.Context(), w.query)
	if err != nil {
		t.Fatalf("Query %q, a metric that was written: %v", w.query.Text, err)
	}
	at := slices.IndexFunc(r.Series, func(s sdk.Series) bool { return s.Labels["part"] == part })
	if at < 0 || len(r.Series[at].Samples) == 0 {
		t.Fatalf("Query %q returns %+v, want the written series with label part=%q", w.query.Text, r, part)
	}
	samples := r.Series[at].Samples
	if last := samples[len(samples)-1]; last.Value != value || !last.At.Equal(w.query.At) {
		t.Errorf("part %q ends with %v at %s, want %v at %s", part, last.Value, last.At, value, w.query.At)
	}
}
