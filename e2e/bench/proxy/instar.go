package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/launch"
)

// startInstar builds the proxy and two relays, and starts them like instard does.
func startInstar(ctx context.Context, dir, backend string) (*server, error) {
	free, err := freeAddresses(4)
	if err != nil {
		return nil, err
	}
	all := &drivers{dir: dir}
	s := &server{name: "instar", address: free[0], secure: free[1], relayed: free[2], combined: free[3], stop: all.stop}
	outlet, err := all.relayTo(ctx, backend)
	if err != nil {
		return s, err
	}
	proxy, err := all.start(ctx, "proxy", nearNode, nil)
	if err != nil {
		return s, err
	}
	for i, endpoint := range []string{backend, backend, outlet, outlet} {
		route := sdk.Route{
			ID: fmt.Sprint("bench", i), Generation: 1, Listen: free[i], Protocol: sdk.ProtocolHTTP,
			Pools: []sdk.Pool{{Revision: 1, Weight: 1, Endpoints: []sdk.Endpoint{{ID: "one", Address: endpoint}}}},
		}
		if route.Listen == s.secure || route.Listen == s.combined {
			route.TLS = &sdk.TLS{CertificateFile: bundlePath(dir), KeyFile: bundlePath(dir)}
		}
		if err := proxy.Apply(ctx, route); err != nil {
			return s, err
		}
	}
	return s, answers(ctx, s.address)
}

// drivers are running traffic drivers.
type drivers struct {
	dir   string
	stops []func(context.Context) error
}

func (d *drivers) stop() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for _, stop := range slices.Backward(d.stops) {
		err = errors.Join(err, stop(ctx))
	}
	return err
}

func (d *drivers) start(ctx context.Context, name, of string, config []byte) (sdk.Traffic, error) {
	dir, program := filepath.Join(d.dir, of, name), "instar-traffic-"+name
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	binary := filepath.Join(d.dir, of, program)
	if err := node.BuildPackage(ctx, ".", "github.com/instarhq/instar/cmd/"+program, binary); err != nil {
		return nil, err
	}
	process, err := launch.Start(ctx, launch.Options{Path: binary, Dir: dir + ".run", Log: dir + ".log"})
	if err != nil {
		return nil, err
	}
	d.stops = append(d.stops, process.Stop)
	client, err := process.Driver(sdk.KindTraffic)
	if err != nil {
		return nil, err
	}
	driver, ok := client.(sdk.Traffic)
	if !ok {
		return nil, fmt.Errorf("the driver is a %T", client)
	}
	return driver, driver.Configure(ctx, sdk.ConfigureRequest{
		Target: "bench", Node: of, Cluster: "bench", Generation: 1, StateDir: dir, Config: config,
	})
}

// relayTo returns an address that leads to the backend through two relays.
func (d *drivers) relayTo(ctx context.Context, backend string) (string, error) {
	e := plan.Endpoint{Instance: "one", Address: backend, Node: farNode}
	inlet, err := d.startRelay(ctx, farNode, plan.Inlet, plan.Plan{Serves: []plan.Endpoint{e}})
	if err != nil {
		return "", err
	}
	return d.startRelay(ctx, nearNode, e.ID(),
		plan.Plan{Members: map[string]plan.Member{farNode: {Relay: inlet}}, Reaches: []plan.Endpoint{e}})
}

// startRelay starts the relay of a node, and returns the address of one of its endpoints.
func (d *drivers) startRelay(ctx context.Context, of, endpoint string, p plan.Plan) (address string, err error) {
	settings, _ := json.Marshal(plan.Settings{Identity: filepath.Join(d.dir, of), Listen: "127.0.0.1:0"}) // only text
	config, _ := json.Marshal(p)
	relay, err := d.start(ctx, plan.Driver, of, settings)
	if err != nil {
		return "", err
	}
	d.stops = append(d.stops, func(ctx context.Context) error { return relay.Remove(ctx, plan.Route, 1, 0) })
	err = relay.Apply(ctx, sdk.Route{ID: plan.Route, Generation: 1, Protocol: sdk.ProtocolTCP, Config: config})
	if err != nil {
		return "", err
	}
	err = waittest.Poll(ctx, time.Minute, "the relay reports "+endpoint, func() error {
		seen, err := relay.Observe(ctx, plan.Route)
		for _, pool := range seen.Pools {
			for _, e := range pool.Endpoints {
				if e.ID == endpoint {
					address = e.Address
					return nil
				}
			}
		}
		return errors.Join(errors.New("it does not"), err)
	})
	return address, err
}
