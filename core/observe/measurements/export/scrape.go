package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cleartext"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Limits for the metrics page of an instance.
const (
	pageTime   = 5 * time.Second
	pageBytes  = 8 << 20
	pageSeries = 5000
	scrapers   = 8 // at a time
)

// pages reads the metrics pages of this node's instances. It follows no redirect, so that an instance cannot make
// instard read another address.
var pages = &http.Client{
	Timeout:       pageTime,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	Transport: cleartext.NewTransport(&http.Transport{
		MaxIdleConns: 1000, MaxIdleConnsPerHost: 1, IdleConnTimeout: 3 * every, ResponseHeaderTimeout: pageTime,
	}),
}

// page is the metrics page of an instance.
type page struct {
	instance core.Instance
	url      string
	series   []sdk.Series
	failures int // in a row
	reason   string
}

// shown returns the pages of this node's serving instances.
func (e *Exporter) shown(view *state.View) []*page {
	var out []*page
	for id, inst := range state.Instances.By(view, state.ByNode, e.cfg.Node) {
		revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
		status, _ := state.InstanceStatuses.Get(view, id)
		if m := revision.Spec.Metrics; m != nil && inst.Run == "" && status.Phase == core.InstanceRunning && status.Healthy {
			out = append(out, &page{instance: inst, url: "http://" + status.Addresses[m.Port] + m.Path})
		}
	}
	return out
}

// scrape reads the metrics pages of this node's instances, and sends the samples to the nodes that store them.
func (e *Exporter) scrape(ctx context.Context, view *state.View, to []string) {
	if len(to) == 0 {
		return
	}
	all := e.shown(view)
	var mu sync.Mutex
	var series []sdk.Series
	var group sync.WaitGroup
	places := make(chan struct{}, scrapers)
	for _, p := range all {
		places <- struct{}{}
		group.Go(func() {
			defer func() { <-places }()
			found, err := read(ctx, p)
			mu.Lock()
			defer mu.Unlock()
			series = append(series, found...)
			p.series = found
			if err != nil {
				p.reason = err.Error()
			}
		})
	}
	group.Wait()
	if ctx.Err() != nil {
		return
	}
	e.note(all)
	series = append(series, e.ended(view, all, time.Now().UTC().Truncate(time.Millisecond))...)
	if len(series) == 0 {
		return
	}
	for _, node := range to {
		group.Go(func() {
			if err := e.send(ctx, node, series); err != nil && ctx.Err() == nil {
				e.cfg.Logger.Debug("a node has not taken samples", "node", node, "error", err)
			}
		})
	}
	group.Wait()
}

// read returns the samples of one page, with the metric "up", which says whether the page could be read.
func read(ctx context.Context, p *page) ([]sdk.Series, error) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	found, err := fetch(ctx, p.url)
	origin := func() map[string]string {
		return labelsOf(p.instance.ID, p.instance.Service, p.instance.Revision, p.instance.Node)
	}
	up := 1.0
	if err != nil {
		found, up = nil, 0
	}
	out := make([]sdk.Series, 0, len(found)+1)
	for _, sample := range found {
		labels := origin()
		for name, value := range sample.Metric {
			if _, taken := labels[string(name)]; taken {
				name = model.ExportedLabelPrefix + name // like Prometheus
			}
			labels[string(name)] = string(value)
		}
		out = append(out, sdk.Series{
			Labels: labels, Instance: p.instance.ID, Samples: []sdk.Sample{{At: now, Value: float64(sample.Value)}},
		})
	}
	labels := origin()
	labels[sdk.LabelName] = "up"
	return append(out, sdk.Series{
		Labels: labels, Instance: p.instance.ID, Samples: []sdk.Sample{{At: now, Value: up}},
	}), err
}

// fetch reads a page in Prometheus' text format.
func fetch(ctx context.Context, url string) (model.Vector, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "text/plain;version=0.0.4")
	resp, err := pages.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // the body was read completely, or is not needed
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	// The page is read before it is parsed, so that the time limit is for the instance alone.
	body, err := io.ReadAll(io.LimitReader(resp.Body, pageBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("GET %s: the page is incomplete%s", url, core.Excerpt(err.Error()))
	case len(body) > pageBytes:
		return nil, fmt.Errorf("GET %s: the page has more than %d MiB", url, pageBytes>>20)
	}
	samples, err := decode(bytes.NewReader(body))
	switch {
	case errors.Is(err, errTooMany):
		return nil, fmt.Errorf("GET %s: %w", url, err)
	case err != nil:
		return nil, fmt.Errorf("GET %s: the page is not in Prometheus' text format%s", url, core.Excerpt(err.Error()))
	}
	return samples, nil
}

var errTooMany = fmt.Errorf("the page has more than %d series", pageSeries)

func decode(r io.Reader) (model.Vector, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(r)
	if err != nil {
		return nil, err
	}
	var all model.Vector
	for _, family := range families {
		samples, err := expfmt.ExtractSamples(&expfmt.DecodeOptions{}, family)
		if err != nil {
			return nil, err
		}
		all = append(all, samples...)
		if len(all) > pageSeries {
			return nil, errTooMany
		}
	}
	return all, nil
}
