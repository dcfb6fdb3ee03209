package ec2

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	maxQueries = 500              // in one call of GetMetricData
	lookBack   = 15 * time.Minute // basic monitoring has one value in five minutes, which arrives late
)

// meter turns the rates of CloudWatch into the counters that the contract asks for. It belongs to one call of Usage.
type meter struct {
	readAt  time.Time
	values  map[string]float64   // the latest value of each query
	samples map[string]sdk.Usage // by instance
}

// Usage implements shell.Target. A machine has no sample while CloudWatch has no value, because 0 would look like an
// idle one.
func (t *target) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	if interval <= 0 {
		return sdk.InvalidConfig("interval", "it must be more than 0")
	}
	var m meter
	for {
		began := time.Now()
		samples, err := m.sample(ctx, t.Current())
		if err != nil {
			return sdk.Unavailable(0, "cannot read CloudWatch: %w", err)
		}
		if err := report(samples); err != nil {
			return err
		}
		if err := retry.Pause(ctx, interval-time.Since(began)); err != nil {
			return err
		}
	}
}

func (u *meter) sample(ctx context.Context, t *target) ([]sdk.Usage, error) {
	every := t.config.UsageEvery.Duration
	if every == 0 {
		return nil, nil
	}
	if time.Since(u.readAt) >= every {
		values, err := t.readMetrics(ctx)
		t.warn("usage", err)
		if err != nil {
			return nil, err
		}
		u.readAt, u.values = time.Now(), values
	}
	now, samples := time.Now(), map[string]sdk.Usage{}
	for id, machines := range t.inventory.known() {
		m := machines[0]
		percent, ok := u.values[queryID("cpu", m)]
		if !ok || !m.isRunning() {
			continue
		}
		s := sdk.Usage{ID: id, At: now, Memory: int64(u.values[queryID("memory", m)])}
		if s.Memory == 0 {
			s.NoMemory = "the CloudWatch agent must send mem_used, with only the dimension InstanceId"
		}
		if before, ok := u.samples[id]; ok {
			s.CPUNanos = before.CPUNanos + uint64(percent/100*m.processors()*float64(now.Sub(before.At)))
		}
		samples[id] = s
	}
	u.samples = samples
	return slices.Collect(maps.Values(samples)), nil
}

// processors returns the number of vCPUs.
func (m *machine) processors() float64 {
	if m.CpuOptions == nil {
		return 1
	}
	return float64(max(1, aws.ToInt32(m.CpuOptions.CoreCount)*aws.ToInt32(m.CpuOptions.ThreadsPerCore)))
}

func queryID(kind string, m *machine) string { return kind + strings.ReplaceAll(m.id(), "-", "_") }

func metricQuery(kind, namespace, name string, m *machine) types.MetricDataQuery {
	return types.MetricDataQuery{Id: aws.String(queryID(kind, m)), MetricStat: &types.MetricStat{
		Period: aws.Int32(60), Stat: aws.String("Average"),
		Metric: &types.Metric{
			Namespace: &namespace, MetricName: &name,
			Dimensions: []types.Dimension{{Name: aws.String("InstanceId"), Value: m.InstanceId}},
		},
	}}
}

// readMetrics returns the latest values of all running machines. Only machines with the CloudWatch agent report their
// memory.
func (t *target) readMetrics(ctx context.Context) (map[string]float64, error) {
	all, err := t.inventory.read(ctx, t.config.PollEvery.Duration)
	if err != nil {
		return nil, err
	}
	var queries []types.MetricDataQuery
	for _, machines := range all {
		if m := machines[0]; m.isRunning() {
			queries = append(queries, metricQuery("cpu", "AWS/EC2", "CPUUtilization", m),
				metricQuery("memory", "CWAgent", "mem_used", m))
		}
	}
	now, values := time.Now(), map[string]float64{}
	for some := range slices.Chunk(queries, maxQueries) {
		pages := cloudwatch.NewGetMetricDataPaginator(t.cloudwatch, &cloudwatch.GetMetricDataInput{
			MetricDataQueries: some, StartTime: aws.Time(now.Add(-lookBack)), EndTime: &now,
			ScanBy: types.ScanByTimestampAscending,
		})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return nil, explain(err)
			}
			for _, result := range page.MetricDataResults {
				if n := len(result.Values); n > 0 {
					values[aws.ToString(result.Id)] = result.Values[n-1]
				}
			}
		}
	}
	return values, nil
}
