package traffic

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
)

const (
	labelRoute = "instar.route"
	recordKey  = "route.json"
)

// record is the stored state of a route. It stays after the removal, to refuse older generations.
type record struct {
	ID          string     `json:"id"`
	Route       *sdk.Route `json:"route"`        // nil: removed
	Removed     uint64     `json:"removed"`      // the generation of the last removal
	Settled     bool       `json:"settled"`      // the data plane has followed, so a difference is drift
	UsesGateway bool       `json:"uses_gateway"` // an HTTPRoute may exist
	Draining    []draining `json:"draining"`
	Drift       *sdk.Drift `json:"drift"`
	// Pods are stored, so that the end of a Pod does not look like a change of the route by hand.
	Pods map[string]pod `json:"pods,omitempty"`

	version string // of the ConfigMap; empty: it does not exist
}

// draining is an endpoint that was removed from the route. Kubernetes does not report requests in flight, so the
// endpoint drains for the whole drain time.
type draining struct {
	sdk.Endpoint
	Until time.Time // zero until the route has settled
}

func (d draining) isOver() bool { return !d.Until.IsZero() && time.Now().After(d.Until) }

func (r *record) generation() uint64 {
	if r.Route == nil {
		return 0
	}
	return r.Route.Generation
}

// replace sets a new generation of the route.
func (r *record) replace(route *sdk.Route) {
	stays := map[sdk.Endpoint]bool{}
	for _, pool := range route.Pools {
		for _, e := range pool.Endpoints {
			stays[e] = true
		}
	}
	if r.Route != nil {
		for _, pool := range r.Route.Pools {
			for _, e := range pool.Endpoints {
				r.Draining = append(r.Draining, draining{Endpoint: e})
			}
		}
	}
	r.Draining = slices.DeleteFunc(r.Draining, func(d draining) bool { return stays[d.Endpoint] || d.isOver() })
	r.Route, r.Settled, r.Drift = route, false, nil
}

// settle records that the data plane follows the route.
func (r *record) settle() {
	r.Settled = true
	for n, d := range r.Draining {
		if d.Until.IsZero() {
			r.Draining[n].Until = time.Now().Add(r.Route.Drain)
		}
	}
}

func (r *record) observation() sdk.Observation {
	o := sdk.Observation{Route: r.ID, Generation: r.Route.Generation, Listening: true, Drift: r.Drift}
	for _, pool := range r.Route.Pools {
		seen := sdk.PoolObservation{Revision: pool.Revision, Weight: pool.Weight, Preview: pool.Preview}
		for _, e := range pool.Endpoints {
			seen.Endpoints = append(seen.Endpoints, sdk.EndpointObservation{ID: e.ID, Address: e.Address, State: sdk.EndpointUp})
		}
		o.Pools = append(o.Pools, seen)
	}
	for _, d := range r.Draining {
		if !d.isOver() {
			o.Draining = append(o.Draining, sdk.EndpointObservation{ID: d.ID, Address: d.Address, State: sdk.EndpointDraining})
		}
	}
	return o
}

func (t *target) selector() string {
	return kube.LabelCluster + "=" + t.cluster + "," + kube.LabelTarget + "=" + t.name
}

func (t *target) labels(id string) map[string]string {
	return map[string]string{kube.LabelCluster: t.cluster, kube.LabelTarget: t.name, labelRoute: kube.LabelValue(id)}
}

func (t *target) recordName(id string) string {
	return "instar-route-" + kube.Hash(t.cluster, t.name, id)
}

// load returns the record of a route, or an empty one.
func (t *target) load(ctx context.Context, id string) (*record, error) {
	stored, err := t.records.Get(ctx, t.recordName(id))
	if stored == nil {
		return &record{ID: id, Settled: true}, err
	}
	return decodeRecord(stored)
}

func decodeRecord(stored *corev1.ConfigMap) (*record, error) {
	r := &record{version: stored.ResourceVersion}
	if err := json.Unmarshal([]byte(stored.Data[recordKey]), r); err != nil {
		return nil, fmt.Errorf("the ConfigMap %s is damaged; delete it, and instar writes it again: %w", stored.Name, err)
	}
	return r, nil
}

// save stores a record, unless another node has changed it.
func (t *target) save(ctx context.Context, r *record) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	stored := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: t.recordName(r.ID), Labels: t.labels(r.ID), ResourceVersion: r.version},
		Data:       map[string]string{recordKey: string(data)},
	}
	if r.version == "" {
		stored, err = t.records.Create(ctx, stored)
	} else {
		stored, err = t.records.Update(ctx, stored.Name, stored)
	}
	if err == nil {
		r.version = stored.ResourceVersion
	}
	return err
}
