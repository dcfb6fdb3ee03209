package wire

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// MaxMessageBytes is the largest size of a message. It is enough for a route with tens of thousands of endpoints, or an
// instance with many mounts.
const MaxMessageBytes = 256 << 20

// KindOf returns the kind of a driver by the interface that it implements, or "".
func KindOf(driver sdk.Driver) sdk.Kind {
	switch driver.(type) {
	case sdk.Compute:
		return sdk.KindCompute
	case sdk.Traffic:
		return sdk.KindTraffic
	case sdk.Metrics:
		return sdk.KindMetrics
	}
	return ""
}

// Register registers the services of a driver at a gRPC server.
func Register(server grpc.ServiceRegistrar, driver sdk.Driver) error {
	switch impl := driver.(type) {
	case sdk.Compute:
		driverv1.RegisterComputeServiceServer(server, &computeServer{impl: impl})
		driverv1.RegisterContainerServiceServer(server, &computeServer{impl: impl})
		driverv1.RegisterObstacleServiceServer(server, &computeServer{impl: impl})
	case sdk.Traffic:
		driverv1.RegisterTrafficServiceServer(server, &trafficServer{impl: impl})
		driverv1.RegisterRouteServiceServer(server, &trafficServer{impl: impl})
	case sdk.Metrics:
		driverv1.RegisterMetricsServiceServer(server, &metricsServer{impl: impl})
	default:
		return fmt.Errorf("%T implements none of sdk.Compute, sdk.Traffic and sdk.Metrics", driver)
	}
	driverv1.RegisterDriverServiceServer(server, &driverServer{impl: driver})
	driverv1.RegisterTargetServiceServer(server, &driverServer{impl: driver})
	return nil
}

// NewClient returns a client for a kind of driver: an sdk.Compute, sdk.Traffic or sdk.Metrics.
func NewClient(kind sdk.Kind, conn grpc.ClientConnInterface) (sdk.Driver, error) {
	switch kind {
	case sdk.KindCompute:
		return NewCompute(conn), nil
	case sdk.KindTraffic:
		return NewTraffic(conn), nil
	case sdk.KindMetrics:
		return NewMetrics(conn), nil
	}
	return nil, fmt.Errorf("%q is not a valid kind of driver (example: compute)", kind)
}

// ServerOptions returns the options for a driver's gRPC server: the size limit of messages, and interceptors that turn
// a panic into an error of the call.
func ServerOptions(logger hclog.Logger) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(MaxMessageBytes),
		grpc.MaxSendMsgSize(MaxMessageBytes),
		grpc.ChainUnaryInterceptor(recoverUnary(logger)),
		grpc.ChainStreamInterceptor(recoverStream(logger)),
	}
}

func recoverUnary(logger hclog.Logger) grpc.UnaryServerInterceptor {
	return func(
		ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
	) (resp any, err error) {
		defer recovered(logger, info.FullMethod, &err)
		return handler(ctx, req)
	}
}

func recoverStream(logger hclog.Logger) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
		defer recovered(logger, info.FullMethod, &err)
		return handler(srv, stream)
	}
}

// recovered converts a panic to an internal error of the call. It must be deferred directly.
func recovered(logger hclog.Logger, method string, err *error) {
	cause := recover()
	if cause == nil {
		return
	}
	logger.Error("panic in a call", "method", method, "panic", fmt.Sprint(cause), "stack", string(debug.Stack()))
	*err = status.Error(codes.Internal,
		clip(fmt.Sprintf("the driver panicked in %s: %v (its log has the stack)", method, cause)))
}
