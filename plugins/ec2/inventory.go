package ec2

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk"
)

const (
	// rememberFor is how long a machine stays in the inventory while EC2 does not list it. EC2 lists a terminated
	// machine for about an hour, so a machine that is suddenly missing means a stale answer.
	rememberFor = 5 * time.Minute
	pageSize    = 500
)

// inventory has the machines of one cluster at one target. Concurrent callers share one read, so the number of requests
// does not grow with the number of calls. A stale answer of EC2 neither removes a machine nor moves its state
// backwards.
type inventory struct {
	client  *ec2.Client
	filters []types.Filter

	reading chan struct{} // full during a read; protects readAt and readErr
	readAt  time.Time     // the start of the latest read
	readErr error

	mu        sync.Mutex
	machines  map[string]*machine // by EC2's id; a machine is replaced, never modified
	noticeErr error
}

// fleet has machines by the id of their instance. The first one runs the instance, and others are duplicates.
type fleet map[string][]*machine

func newInventory(client *ec2.Client, cluster, target string) *inventory {
	return &inventory{
		client: client, filters: []types.Filter{filter("tag:"+tagCluster, cluster), filter("tag:"+tagTarget, target)},
		reading: make(chan struct{}, 1), machines: map[string]*machine{},
	}
}

func filter(name string, values ...string) types.Filter {
	return types.Filter{Name: &name, Values: values}
}

// read returns the machines after a read of EC2 that began at most maxAge before this call.
func (v *inventory) read(ctx context.Context, maxAge time.Duration) (fleet, error) {
	oldest := time.Now().Add(-maxAge)
	select {
	case v.reading <- struct{}{}:
		defer func() { <-v.reading }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if v.readAt.Before(oldest) {
		began := time.Now()
		err := v.refresh(ctx)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		v.readAt, v.readErr = began, err
	}
	if v.readErr != nil {
		return nil, v.readErr
	}
	return v.known(), nil
}

// known returns the machines without asking EC2.
func (v *inventory) known() fleet {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := fleet{}
	for _, m := range v.machines {
		all[m.tags[tagInstance]] = append(all[m.tags[tagInstance]], m)
	}
	for _, machines := range all {
		slices.SortFunc(machines, func(a, b *machine) int {
			return cmp.Or(aws.ToTime(a.LaunchTime).Compare(aws.ToTime(b.LaunchTime)), cmp.Compare(a.id(), b.id()))
		})
	}
	return all
}

func (v *inventory) refresh(ctx context.Context) error {
	hasSpot := false
	pages := ec2.NewDescribeInstancesPaginator(v.client, &ec2.DescribeInstancesInput{
		Filters: v.filters, MaxResults: aws.Int32(pageSize),
	})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return explain(err)
		}
		for _, reservation := range page.Reservations {
			for _, described := range reservation.Instances {
				v.add(described)
				hasSpot = hasSpot || described.InstanceLifecycle == types.InstanceLifecycleTypeSpot
			}
		}
	}
	var err error
	if hasSpot {
		err = v.readNotices(ctx)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.noticeErr = err
	maps.DeleteFunc(v.machines, func(_ string, m *machine) bool { return time.Since(m.seen) > rememberFor })
	return nil
}

// add records an answer of EC2 about a machine.
func (v *inventory) add(described types.Instance) {
	m := newMachine(described)
	if !m.isLaunchedByDriver() {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if before := v.machines[m.id()]; before != nil {
		m.notice, m.exit = before.notice, before.exit
		if m.progress() < before.progress() {
			m.Instance = before.Instance
		}
	}
	v.machines[m.id()] = m
}

// update replaces a machine by a changed copy.
func (v *inventory) update(id string, change func(*machine)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if m := v.machines[id]; m != nil {
		changed := *m
		change(&changed)
		v.machines[id] = &changed
	}
}

// readNotices marks the spot machines whose end EC2 has announced.
func (v *inventory) readNotices(ctx context.Context) error {
	codes := []string{
		"marked-for-termination", "marked-for-stop", "marked-for-termination-by-experiment", "marked-for-stop-by-experiment",
	}
	pages := ec2.NewDescribeSpotInstanceRequestsPaginator(v.client, &ec2.DescribeSpotInstanceRequestsInput{
		Filters: []types.Filter{filter("status-code", codes...)}, MaxResults: aws.Int32(pageSize),
	})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return explain(err)
		}
		for _, r := range page.SpotInstanceRequests {
			if r.Status != nil && slices.Contains(codes, aws.ToString(r.Status.Code)) {
				v.update(aws.ToString(r.InstanceId), func(m *machine) { m.notice = r.Status })
			}
		}
	}
	return nil
}

// noticeError says why spot notices cannot be read. The machines are listed without them then.
func (v *inventory) noticeError() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.noticeErr
}

// find returns the machine of an instance that has not been destroyed.
func (t *target) find(ctx context.Context, id string, maxAge time.Duration) (*machine, error) {
	all, err := t.inventory.read(ctx, maxAge)
	if err != nil {
		return nil, err
	}
	if m := t.firstExisting(all[id]); m != nil {
		return m, nil
	}
	return nil, sdk.NotFound("no machine in %s runs the instance %q", t.config.Region, id)
}
