package verify

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/instarhq/instar/sdk/sdktest"
)

// Options say what the checks use. A check that needs an empty option is skipped and names it.
type Options struct {
	Target   json.RawMessage // the target's configuration
	Workload json.RawMessage // compute: of an instance that runs until it is stopped; traffic: of every route
	Backend  Backend         // functions that act on the backend without the driver

	// Compute.
	Artifact string          // source of the artifact that instances run
	Missing  string          // a source that does not exist
	Attested string          // source of an artifact to which a signature or a bill of materials is attached
	Exits    json.RawMessage // an instance that exits at once, with a status other than 0
	Talks    json.RawMessage // an instance that writes "out 1" to "out 5" to stdout, "err 1" to stderr, and keeps running
	Fails    json.RawMessage // an instance that cannot start, because its program does not exist
	// an instance that ignores the request to stop, and writes "stubborn" to stdout as soon as it does
	Stubborn json.RawMessage
	// an instance that writes its variable CONFORMANCE to stdout, then the mounted file conformance/data.txt if it
	// exists, and keeps running
	Shows json.RawMessage
	// ShowsHosts is an instance that writes its /etc/hosts to stdout, and keeps running.
	ShowsHosts json.RawMessage
	// Shell is an instance that runs its environment variable CONFORMANCE as a script of /bin/sh, in the directory to
	// which the paths of mounts are relative. The scripts need no other programs than those of BusyBox.
	Shell json.RawMessage

	Ports  []string // names of the ports that instances listen on
	Mounts bool     // check mounts too

	// Traffic.
	DataPlane bool // send requests through the routes
	// For a data plane on another host: its address for routes, and the address at which it reaches this machine.
	ListenIP, EndpointIP string

	// Metrics.
	Query   string   // a query with data
	Empty   string   // a query without data
	Invalid string   // a query that the backend refuses
	Stale   string   // a query whose latest sample is older than the window
	Want    *float64 // the value of every sample of Query, in the unit that the query asks for
	At      time.Time
	Window  time.Duration // default a minute

	Only     *regexp.Regexp // names of the checks to run, besides process/starts; nil: all
	Rounds   int            // how often a check interrupts a call, each time later; 0: 5
	Patience time.Duration  // time limit for work of the backend; 0: 30s
	// time limit for operations that must finish at once, such as the return of a cancelled call; 0: 2s, longer on a
	// busy machine
	Soon time.Duration
	// how long a request or a stop lasts in the checks that look for a fixed time limit in the driver; 0: 32s. Less than
	// 10s also skips the checks that wait for a time limit of the contract
	Endurance    time.Duration
	StartTimeout time.Duration        // time limit for the start of the binary; 0: 10s
	Progress     func(sdktest.Result) // called after each check; may be nil
}

// check returns an error if options contradict each other.
func (o Options) check() error {
	if (o.Backend.Stop == nil) != (o.Backend.Start == nil) {
		return errors.New("the backend needs both Stop and Start, or neither")
	}
	if o.ListenIP+o.EndpointIP == "" {
		return nil
	}

	for _, text := range []string{o.ListenIP, o.EndpointIP} {
		if ip := net.ParseIP(text); ip == nil || ip.IsUnspecified() {
			return fmt.Errorf("-listen-ip and -endpoint-ip both need an IP address (example: 10.0.0.5), not %q", text)
		}
	}
	l, err := net.Listen("tcp", net.JoinHostPort(o.EndpointIP, "0"))
	if err != nil {
		return fmt.Errorf("-endpoint-ip must be an address of this machine: %w", err)
	}
	return l.Close()
}

// limit returns the time limit of one check.
func (o Options) limit() time.Duration { return max(checkLimit, 10*o.Patience) + o.Endurance }
