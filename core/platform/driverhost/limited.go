package driverhost

import (
	"context"
	"net"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk"
)

// keepHost is the host of handover.KeepRoute. Outgoing connections never use it, so they do not take its port.
const keepHost = "127.77.0.1"

// isLimitedProxy reports whether the process is the proxy of a release that closes its connections some time after a
// handover. All releases have the same version of the driver, but these lack an attribute.
func (s *session) isLimitedProxy() bool {
	_, isNewer := s.desc.Target.Attribute("open_routes")
	return s.desc.Kind == sdk.KindTraffic && s.desc.Name == core.LinkDriver && !isNewer
}

// keepConnections prepares a limited proxy for the handover to next, so that its connections stay until they end.
func (t *target) keepConnections(ctx context.Context, old, next *session) {
	driver, ok := old.driver.(sdk.Traffic)
	if !ok || !old.isLimitedProxy() || next.isLimitedProxy() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, old.timing.configure)
	defer cancel()
	err := handover.NamePredecessor(next.proc.State().Dir, old.proc.State().Dir)
	if err == nil {
		err = applyKeepRoute(ctx, driver)
	}
	if err != nil {
		t.log.Warn("the old process will close its connections soon after the upgrade",
			"pid", old.proc.State().PID, "error", err)
	}
}

func applyKeepRoute(ctx context.Context, driver sdk.Traffic) error {
	free, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(keepHost, "0"))
	if err != nil {
		return err
	}
	if err := free.Close(); err != nil {
		return err
	}
	return driver.Apply(ctx, handover.NewKeepRoute(free.Addr().String(), time.Now()))
}
