package wire

import (
	"context"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// FindObstacle implements sdk.ObstacleFinder.
func (c *computeClient) FindObstacle(ctx context.Context, spec sdk.InstanceSpec) (string, error) {
	resp, err := c.obstacle.FindObstacle(ctx, &driverv1.FindObstacleRequest{Spec: specToWire(spec)})
	return resp.GetObstacle(), fromStatus(ctx, err)
}

// FindObstacle answers driverv1.ObstacleService.
func (s *computeServer) FindObstacle(
	ctx context.Context, req *driverv1.FindObstacleRequest,
) (*driverv1.FindObstacleResponse, error) {
	finder, ok := s.impl.(sdk.ObstacleFinder)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not support FindObstacle"))
	}
	obstacle, err := finder.FindObstacle(ctx, specFromWire(req.GetSpec()))
	return &driverv1.FindObstacleResponse{Obstacle: text(obstacle)}, toStatus(ctx, err)
}

// CheckRoute implements sdk.RouteChecker.
func (c *trafficClient) CheckRoute(ctx context.Context, route sdk.Route) error {
	resp, err := c.routes.CheckRoute(ctx, &driverv1.CheckRouteRequest{Route: routeToWire(route)})
	for _, warning := range resp.GetWarnings() {
		sdk.Warn(ctx, "%s", warning)
	}
	return fromStatus(ctx, err)
}

// CheckRoute answers driverv1.RouteService.
func (s *trafficServer) CheckRoute(
	ctx context.Context, req *driverv1.CheckRouteRequest,
) (*driverv1.CheckRouteResponse, error) {
	checker, ok := s.impl.(sdk.RouteChecker)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not support CheckRoute"))
	}
	route, err := routeFromWire(req.GetRoute())
	if err != nil {
		return nil, toStatus(ctx, err)
	}
	ctx, warnings := sdk.WithWarnings(ctx)
	err = checker.CheckRoute(ctx, route)
	return &driverv1.CheckRouteResponse{Warnings: each(warnings(), text)}, toStatus(ctx, err)
}

func checkToWire(c sdk.HealthCheck) *driverv1.HealthCheck {
	return &driverv1.HealthCheck{
		Type: c.Type, Port: c.Port, Path: c.Path, Headers: c.Headers,
		Status:   each(c.Status, func(code int) int32 { return int32(code) }),
		Interval: durationToWire(c.Interval), Timeout: durationToWire(c.Timeout), Failures: int32(c.Failures),
	}
}

func checkFromWire(w *driverv1.HealthCheck) sdk.HealthCheck {
	return sdk.HealthCheck{
		Type: w.GetType(), Port: w.GetPort(), Path: w.GetPath(), Headers: w.GetHeaders(),
		Status:   each(w.GetStatus(), func(code int32) int { return int(code) }),
		Interval: w.GetInterval().AsDuration(), Timeout: w.GetTimeout().AsDuration(), Failures: int(w.GetFailures()),
	}
}

func readinessToWire(r *sdk.Readiness) *driverv1.Readiness {
	if r == nil {
		return nil
	}
	return &driverv1.Readiness{Checked: r.Checked, Ready: r.Ready, Reason: text(r.Reason)}
}

func readinessFromWire(w *driverv1.Readiness) *sdk.Readiness {
	if w == nil {
		return nil
	}
	return &sdk.Readiness{Checked: w.GetChecked(), Ready: w.GetReady(), Reason: w.GetReason()}
}
