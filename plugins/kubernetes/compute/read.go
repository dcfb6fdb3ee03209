package compute

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// relistEvery is the interval at which Watch reads all instances. It finds cordoned nodes then.
const relistEvery = 10 * time.Second

func (t *target) selector() string { return kube.LabelTarget + "=" + kube.LabelValue(t.name) }

// isOwn reports whether objects belong to this target.
func (t *target) isOwn(o objects) bool {
	return o.exists() && o.metadata().Labels[kube.LabelTarget] == kube.LabelValue(t.name) &&
		slices.Contains(t.clusters, o.identity().Cluster)
}

// read returns the objects of an instance, but no objects of others that have its name.
func (t *target) read(ctx context.Context, id string) (o objects, err error) {
	if !isID(id) {
		return o, nil
	}
	// The owner is read first. If it names a Pod that is missing afterwards, the Pod was deleted.
	o.owner, err = t.owners.Get(ctx, id)
	if err != nil {
		return o, err
	}
	o.pod, err = t.pods.Get(ctx, id)
	if err != nil || !t.isOwn(o) {
		return objects{}, err
	}
	if o.owner != nil && o.pod != nil && o.pod.UID != o.owner.Spec.Pod && !t.isOwn(objects{pod: o.pod}) {
		o.pod = nil
	}
	return o, nil
}

// Inspect implements sdk.Compute.
func (d *Driver) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	t, err := d.target()
	if err != nil {
		return sdk.Instance{}, err
	}
	o, err := t.read(ctx, id)
	if err != nil || !o.exists() {
		return sdk.Instance{}, cmp.Or(err, sdk.NotFound("no instance %q in namespace %s", id, t.Namespace))
	}
	cordoned, err := t.listCordoned(ctx)
	return t.describe(ctx, o, cordoned), err
}

// List implements sdk.Compute.
func (d *Driver) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	t, err := d.target()
	if err != nil {
		return nil, err
	}
	all, err := t.readAll(ctx)
	if err != nil {
		return nil, err
	}
	cordoned, err := t.listCordoned(ctx)
	var list []sdk.Instance
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if i := t.describe(ctx, all[id], cordoned); i.Cluster == cluster {
			list = append(list, i)
		}
	}
	return list, err
}

// readAll returns the objects of all instances, by id.
func (t *target) readAll(ctx context.Context) (map[string]objects, error) {
	query := kube.Query{"labelSelector": t.selector()}
	owners, err := t.owners.List(ctx, query)
	if err != nil {
		return nil, err
	}
	pods, err := t.pods.List(ctx, query)
	if err != nil {
		return nil, err
	}
	all := map[string]objects{}
	for _, owner := range owners {
		all[owner.Name] = objects{owner: owner}
	}
	for _, pod := range pods {
		all[pod.Name] = objects{all[pod.Name].owner, pod}
	}
	for id, o := range all {
		if t.isOwn(o) && (o.owner == nil || o.pod == nil) { // it has changed between the lists, or has lost a label
			all[id], err = t.read(ctx, id)
			if err != nil {
				return nil, err
			}
		}
	}
	maps.DeleteFunc(all, func(_ string, o objects) bool { return !t.isOwn(o) })
	return all, nil
}

// watcher is one call of Watch.
type watcher struct {
	event    func(sdk.Instance) error
	reported map[string]sdk.Instance
	cordoned cordons
}

// Watch implements sdk.Compute.
func (d *Driver) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	w := watcher{event: event, reported: map[string]sdk.Instance{}}
	for {
		t, err := d.target()
		if err != nil {
			return err
		}
		if err := w.follow(ctx, t); err != nil {
			return err
		}
		if err := retry.Pause(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

// follow reports the current state, and then the changes until the next list is due. Events only say which instance to
// read, so a lost or late event cannot cause a wrong report.
func (w *watcher) follow(ctx context.Context, t *target) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed, ended := make(chan string), make(chan error, 2)
	if err := cmp.Or(notify(ctx, t.pods, t.selector(), changed, ended),
		notify(ctx, t.owners, t.selector(), changed, ended)); err != nil {
		return err
	}
	err := w.reportAll(ctx, t)
	for due := time.After(relistEvery); err == nil; {
		select {
		case <-due:
			return nil
		case err := <-ended:
			return err
		case id := <-changed:
			var o objects
			o, err = t.read(ctx, id)
			if err == nil {
				err = w.report(ctx, t, id, o)
			}
		}
	}
	return err
}

// notify sends the names of the objects that change from now on.
func notify[T any](
	ctx context.Context, r kube.Resource[T], selector string, changed chan<- string, ended chan<- error,
) error {
	since, err := r.Version(ctx)
	if err != nil {
		return err
	}
	go func() {
		ended <- r.Watch(ctx, selector, since, func(name string) {
			select {
			case changed <- name:
			case <-ctx.Done():
			}
		})
	}()
	return nil
}

func (w *watcher) reportAll(ctx context.Context, t *target) error {
	all, err := t.readAll(ctx)
	if err != nil {
		return err
	}
	w.cordoned, err = t.listCordoned(ctx)
	if err != nil {
		return err
	}
	for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(all)), maps.Keys(w.reported)) {
		if err := w.report(ctx, t, id, all[id]); err != nil {
			return err
		}
	}
	return nil
}

// report reports an instance if it has changed.
func (w *watcher) report(ctx context.Context, t *target, id string, o objects) error {
	last, known := w.reported[id]
	if o.exists() {
		w.reported[id] = t.describe(ctx, o, w.cordoned)
		if !reflect.DeepEqual(last, w.reported[id]) {
			return w.event(w.reported[id])
		}
	} else if known {
		delete(w.reported, id)
		last.State, last.Exit = sdk.StateDestroyed, nil
		return w.event(last)
	}
	return nil
}
