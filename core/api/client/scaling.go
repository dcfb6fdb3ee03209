package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
)

// Scalings lists the services with automatic scaling.
func (c *Client) Scalings(ctx context.Context, l List) (core.Page[core.ScalingView], error) {
	return get[core.Page[core.ScalingView]](ctx, c, "/v1/scalings", l.query())
}

// ExplainScaling explains the present number of instances of a service.
func (c *Client) ExplainScaling(ctx context.Context, service string) (core.ScalingExplanation, error) {
	return get[core.ScalingExplanation](ctx, c, scalingPath(service), nil)
}

// SimulateScaling computes how a service would have scaled with another declaration, from the load of the time since.
func (c *Client) SimulateScaling(
	ctx context.Context, service string, declared *core.ScaleSpec, since time.Duration,
) (scale.Simulation, error) {
	var out scale.Simulation
	body := map[string]any{"scale": declared, "since": core.Duration(since)}
	err := c.do(ctx, call{method: http.MethodPost, path: scalingPath(service) + "/simulate", body: body}, &out)
	return out, err
}

// OverrideScaling stops the automatic scaling of a service for a while. count is the number of instances until then;
// nil: as many as it has.
func (c *Client) OverrideScaling(
	ctx context.Context, w Write, service string, count *int, lasts time.Duration,
) (core.Applied, error) {
	body := map[string]any{"for": core.Duration(lasts)}
	if count != nil {
		body["count"] = *count
	}
	return c.write(ctx, http.MethodPost, scalingPath(service)+"/override", w, body)
}

// ResumeScaling ends an override now.
func (c *Client) ResumeScaling(ctx context.Context, w Write, service string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, scalingPath(service)+"/override", w, nil)
}

func scalingPath(service string) string {
	return "/v1/services/" + url.PathEscape(service) + "/scaling"
}

// adaptSet changes a set so that daemons of earlier versions accept it as well. These do not know NoScale, NoPatch and
// KeepCount. So it sends NoScale and NoPatch only for services that have such settings, and fills in the counts of the
// others. If a service changes between this and the write, expect makes the write fail.
func (c *Client) adaptSet(ctx context.Context, set core.Set) (core.Set, error) {
	set, err := c.adaptPatches(ctx, set)
	if err != nil {
		return set, err
	}
	open := func(d core.Declared) bool { return d.KeepCount || d.NoScale }
	if !slices.ContainsFunc(set.Services, open) {
		return set, nil
	}
	scales, list := map[string]bool{}, List{Limit: 1000}
	for more := true; more; more = list.Cursor != "" {
		p, err := c.Scalings(ctx, list)
		if core.CodeOf(err) == core.CodeUnsupported {
			break // no service has automatic scaling there
		}
		if err != nil {
			return set, fmt.Errorf("read which services have automatic scaling: %w", err)
		}
		for i := range p.Items {
			scales[p.Items[i].Service] = true
		}
		list.Cursor = p.Next
	}
	set.Services = slices.Clone(set.Services)
	for i := range set.Services {
		set.Services[i].NoScale = set.Services[i].NoScale && scales[set.Services[i].Name]
	}
	return c.keepCounts(ctx, set, scales)
}
