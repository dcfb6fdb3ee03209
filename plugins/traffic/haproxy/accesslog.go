package haproxy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/accesslog"
	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
)

// HAProxy writes no files, and knows neither revisions nor instances. So it sends a message about each request to the
// driver, which writes the access log.

// findLogAddress returns the UDP address for these messages. It is on loopback, which HAProxy reaches from its chroot,
// and is the same for all processes of a target, so that their start needs no reload.
func findLogAddress(token string) string {
	sum := sha256.Sum256([]byte(token + " log"))
	return fmt.Sprintf("127.%d.%d.%d:%d", 1+sum[0]%254, sum[1], 1+sum[2]%254, 21000+int(sum[3]))
}

// startAccessLog begins to receive messages, unless the driver does so already. Every converge calls it, because the
// previous process may still have the address. The caller holds the lock.
func (d *Driver) startAccessLog(t *target) {
	if t.AccessLog == "" || d.isLogging {
		return
	}
	conn, err := new(net.ListenConfig).ListenPacket(d.ctx, "udp", t.settings.LogAddress)
	if err != nil {
		d.warnOfLog.Do(func() { d.logger.Warn("cannot receive the access log yet, retrying", "error", err) })
		return
	}
	_ = conn.(*net.UDPConn).SetReadBuffer(4 << 20) // the kernel may grant less
	d.isLogging = true
	context.AfterFunc(d.ctx, func() { _ = conn.Close() })
	d.background.Go(func() { d.receiveAccessLog(conn) })
}

func (d *Driver) receiveAccessLog(conn net.PacketConn) {
	log := &accesslog.Log{Logger: d.logger}
	defer log.Flush()
	var names logNames
	for buf := make([]byte, 8192); ; {
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			return // closed
		}
		entry, server := layout.ParseLog(string(buf[:n]), time.Now())
		path := d.target.Load().AccessLog
		if entry == nil || path == "" {
			continue
		}
		current := d.store.current.Load()
		if names.of != current {
			names = names.updated(d.store.prior.Load()).updated(current)
		}
		found := names.servers[server]
		entry.Route, entry.Revision, entry.Instance = names.routes[entry.Route], found.revision, found.id
		log.Add(path, entry)
	}
}

// logNames translates the names that HAProxy has for a state.
type logNames struct {
	of      *layout.State
	routes  map[string]string
	servers map[string]loggedInstance // by BACKEND/SERVER
}

type loggedInstance struct {
	id       string
	revision int
}

// updated returns the names for a state. A free slot keeps its last instance, whose last message may come later.
func (old logNames) updated(state *layout.State) logNames {
	names := logNames{of: state, routes: map[string]string{}, servers: map[string]loggedInstance{}}
	for _, r := range slices.Concat(state.Gone, state.Ordered()) {
		names.routes[r.Name] = r.Spec.ID
		r.EachSlot(func(backend, server string, b *layout.Backend, slot *layout.Slot) {
			key := backend + "/" + server
			switch {
			case !slot.Free():
				names.servers[key] = loggedInstance{slot.ID, cmp.Or(slot.Revision, b.Revision)}
			case old.servers[key].id != "":
				names.servers[key] = old.servers[key]
			}
		})
	}
	return names
}
