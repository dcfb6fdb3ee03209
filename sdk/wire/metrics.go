package wire

import (
	"context"

	"google.golang.org/grpc"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

type metricsClient struct {
	driverClient
	metrics driverv1.MetricsServiceClient
}

// NewMetrics returns a client of the metrics driver at the other end of conn.
func NewMetrics(conn grpc.ClientConnInterface) sdk.Metrics {
	return &metricsClient{newDriverClient(conn), driverv1.NewMetricsServiceClient(conn)}
}

// Query implements sdk.Metrics.
func (c *metricsClient) Query(ctx context.Context, q sdk.Query) (sdk.Result, error) {
	resp, err := c.metrics.Query(ctx, queryToWire(q))
	if err != nil {
		return sdk.Result{}, fromStatus(ctx, err)
	}
	return resultFromWire(resp), nil
}

// Every client implements it. The error is Unsupported if the driver does not.
var _ sdk.MetricsWriter = (*metricsClient)(nil)

// Write implements sdk.MetricsWriter.
func (c *metricsClient) Write(ctx context.Context, series []sdk.Series) error {
	_, err := c.metrics.Write(ctx, &driverv1.WriteRequest{Series: seriesToWire(series)})
	return fromStatus(ctx, err)
}

type metricsServer struct {
	driverv1.UnimplementedMetricsServiceServer
	impl sdk.Metrics
}

// Query answers driverv1.MetricsService.
func (s *metricsServer) Query(ctx context.Context, req *driverv1.QueryRequest) (*driverv1.QueryResponse, error) {
	r, err := s.impl.Query(ctx, queryFromWire(req))
	return resultToWire(r), toStatus(ctx, err)
}

// Write answers driverv1.MetricsService.
func (s *metricsServer) Write(ctx context.Context, req *driverv1.WriteRequest) (*driverv1.WriteResponse, error) {
	writer, ok := s.impl.(sdk.MetricsWriter)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not store samples"))
	}
	return &driverv1.WriteResponse{}, toStatus(ctx, writer.Write(ctx, seriesFromWire(req.GetSeries())))
}

var resultStatuses = enum[sdk.ResultStatus, driverv1.ResultStatus]{
	sdk.ResultOK:      driverv1.ResultStatus_RESULT_STATUS_OK,
	sdk.ResultNoData:  driverv1.ResultStatus_RESULT_STATUS_NO_DATA,
	sdk.ResultPartial: driverv1.ResultStatus_RESULT_STATUS_PARTIAL,
	sdk.ResultStale:   driverv1.ResultStatus_RESULT_STATUS_STALE,
}

func queryToWire(q sdk.Query) *driverv1.QueryRequest {
	return &driverv1.QueryRequest{
		Text: q.Text, At: timeToWire(q.At), Window: durationToWire(q.Window), Step: durationToWire(q.Step),
		InstanceLabel: q.InstanceLabel,
	}
}

func queryFromWire(w *driverv1.QueryRequest) sdk.Query {
	return sdk.Query{
		Text: w.GetText(), At: timeFromWire(w.GetAt()), Window: w.GetWindow().AsDuration(), Step: w.GetStep().AsDuration(),
		InstanceLabel: w.GetInstanceLabel(),
	}
}

func resultToWire(r sdk.Result) *driverv1.QueryResponse {
	return &driverv1.QueryResponse{Status: resultStatuses.toWire(r.Status), Series: seriesToWire(r.Series)}
}

func resultFromWire(w *driverv1.QueryResponse) sdk.Result {
	return sdk.Result{Status: resultStatuses.fromWire(w.GetStatus()), Series: seriesFromWire(w.GetSeries())}
}

func seriesToWire(series []sdk.Series) []*driverv1.Series {
	return each(series, func(s sdk.Series) *driverv1.Series {
		return &driverv1.Series{
			Labels: labels(s.Labels), Instance: text(s.Instance),
			Samples: each(s.Samples, func(p sdk.Sample) *driverv1.Sample {
				return &driverv1.Sample{At: timeToWire(p.At), Value: p.Value}
			}),
		}
	})
}

func seriesFromWire(series []*driverv1.Series) []sdk.Series {
	return each(series, func(s *driverv1.Series) sdk.Series {
		return sdk.Series{
			Labels: s.GetLabels(), Instance: s.GetInstance(),
			Samples: each(s.GetSamples(), func(p *driverv1.Sample) sdk.Sample {
				return sdk.Sample{At: timeFromWire(p.GetAt()), Value: p.GetValue()}
			}),
		}
	})
}
