package plane

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// Report describes the state of the relay process.
type Report struct {
	PID        int       `json:"pid"`
	Generation uint64    `json:"generation"` // of the applied plan
	Listen     string    `json:"listen"`     // address for members; empty if it does not listen
	Reaches    []Reached `json:"reaches"`
	Problems   []string  `json:"problems"`
	Conns      int       `json:"conns"`
	// Unreached has the nodes whose relay is unreachable, with the reason. They are not among the Problems, because
	// this relay works, and only instard knows whether they are still members.
	Unreached map[string]string `json:"unreached,omitempty"`
	// Unblocked lists those of them whose port accepts connections at least sometimes.
	Unblocked []string `json:"unblocked,omitempty"`
	// Cursor asks for what has changed after this report. If IsPart, Reaches has only that, and removed outlets have no
	// address.
	Cursor string `json:"cursor,omitempty"`
	IsPart bool   `json:"is_part,omitempty"`
}

// Reached is the local address of an instance on another node. A new instance is reported as soon as its state is
// known.
type Reached struct {
	ID      string `json:"id"` // of the plan's endpoint
	Address string `json:"address"`
	Up      bool   `json:"up"`
}

// reportAfter is how long a relay must be unreachable before this node reports a problem. If the whole node is down,
// the cluster knows that by then.
const reportAfter = 6 * time.Second

// unreachable explains why a relay is unreachable.
func unreachable(node, address string, why error) string {
	if address == "" {
		return fmt.Sprintf("the node has no relay; upgrade instard on %s, or see instar node show %s", node, node)
	}

	var invalid *tls.CertificateVerificationError
	var operation *net.OpError
	switch {
	case errors.As(why, &invalid):
		return fmt.Sprintf("%s: that of its relay at %s: %v", plan.CertificateRefused, address, invalid.Err)
	case errors.Is(why, errNoCertificate):
		return fmt.Sprintf("%s: %v", plan.CertificateRefused, why)
	case errors.As(why, &operation):
		if operation.Op == "remote error" { // an alert of TLS
			return fmt.Sprintf("%s: the caller's, by its relay at %s: %v", plan.CertificateRefused, address, operation.Err)
		}
		why = operation.Err // the message has the address already
	}
	return fmt.Sprintf("its relay at %s: %v", address, why)
}

// report collects the state of all members, and of the outlets unless the call is brief.
func (r *Relay) report(c call) (out Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out = Report{
		PID: os.Getpid(), Generation: r.desired.Generation, Problems: slices.Clone(r.problems),
		Conns: int(r.conns.busy.Load()),
	}
	if r.listener != nil {
		out.Listen = r.listener.Addr().String()
	}
	if !c.Brief {
		out.Reaches, out.IsPart = r.listReached(c.Since)
		out.Cursor = fmt.Sprint(r.id, "-", r.changes.end())
	}
	for node, m := range r.members {
		address, since, why := m.problem()
		if why == nil || r.desired.Plan.Members[node].Away || time.Since(since) < reportAfter {
			continue
		}
		if out.Unreached == nil {
			out.Unreached = map[string]string{}
		}
		out.Unreached[node] = unreachable(node, address, why)
		if !m.isBlocked() {
			out.Unblocked = append(out.Unblocked, node)
		}
	}
	slices.Sort(out.Problems)
	return out
}

// listReached returns the outlets whose state is known, by id: those that have changed after a cursor, or all. r.mu
// must be held.
func (r *Relay) listReached(cursor string) (list []Reached, isPart bool) {
	for id, made := range r.unreported {
		if time.Since(made) > dialTimeout {
			delete(r.unreported, id)
			r.changes.add(id)
		}
	}
	var ids []string
	process, position, _ := strings.Cut(cursor, "-")
	if at, err := strconv.Atoi(position); err == nil && process == r.id {
		ids, isPart = r.changes.since(at)
	}
	if !isPart {
		ids = slices.Sorted(maps.Keys(r.outlets))
	}
	for _, id := range ids {
		if o := r.outlets[id]; o != nil && r.unreported[id].IsZero() {
			_, up := o.member.state(id)
			up = up && o.listener != nil // updateOutlets opens it just after the member's update
			list = append(list, Reached{ID: id, Address: o.address.String(), Up: up})
		} else if isPart {
			list = append(list, Reached{ID: id})
		}
	}
	return list, isPart
}
