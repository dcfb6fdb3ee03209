// Package vrrp has what instard and the driver "keepalived" share: names, the settings of the target, and the search
// for the program.
package vrrp

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"time"
)

// The names of the driver, of the target that instard opens, and of the only route that the driver reports.
const (
	Driver = "keepalived"
	Target = "addresses"
	Route  = "addresses"
)

// MoveLimit is how long a node waits for another one to take its addresses. A move takes less than a second, but no
// other node may be able to serve.
const MoveLimit = 5 * time.Second

// Settings are the attributes of the target. The driver's schema describes them.
type Settings struct {
	Addresses   []Address `json:"addresses,omitempty"`
	Probes      []Probe   `json:"probes,omitempty"`
	Yield       bool      `json:"yield,omitempty"`
	Outdated    bool      `json:"outdated,omitempty"`
	Leaving     bool      `json:"leaving,omitempty"`
	Boot        string    `json:"boot,omitempty"`
	PreferUntil int64     `json:"prefer_until,omitempty"`
}

// Address is a floating address that this node may hold.
type Address struct {
	IP       netip.Addr   `json:"ip"`
	RouterID int          `json:"router_id"`
	Source   netip.Addr   `json:"source"` // this node's own IP in the subnet
	Peers    []netip.Addr `json:"peers"`  // those of the other nodes
}

// Probe is a listener that shows whether a data plane of this node works.
type Probe struct {
	Address netip.AddrPort `json:"address"`
	HTTP    bool           `json:"http"` // with or without TLS
}

// Program returns the path of keepalived, or why this machine cannot run it.
func Program() (string, error) {
	if os.Geteuid() != 0 {
		return "", errors.New("keepalived needs root: run instard as root")
	}
	for _, name := range []string{"keepalived", "/usr/sbin/keepalived"} {
		path, err := exec.LookPath(name)
		if err == nil {
			return path, nil
		}
	}
	return "", errors.New("keepalived is not installed: install the package keepalived, version 2.2 or newer")
}
