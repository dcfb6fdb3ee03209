package daemon

import (
	"net"

	"github.com/instarhq/instar/core/state"
)

// apiURL returns where a member serves the API to other machines; empty: nowhere, or at a port that the system chooses.
func (d *Daemon) apiURL() string {
	host, port, err := net.SplitHostPort(d.cfg.Listen)
	if d.member == nil || err != nil || port == "0" {
		return ""
	}

	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _, _ = net.SplitHostPort(d.member.address) // the configuration has been checked
	}
	address := net.JoinHostPort(host, port)
	if state.IsLoopback(address) && !state.IsLoopback(d.member.address) {
		return ""
	}
	return "https://" + address
}
