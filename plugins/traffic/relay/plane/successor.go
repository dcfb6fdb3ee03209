package plane

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
)

const (
	// startTimeout limits the start, and each step of a takeover.
	startTimeout = 10 * time.Second
	startPoll    = 5 * time.Millisecond
)

// call is a message to the running process. A driver sends several on one connection, a new relay process only one.
type call struct {
	Successor bool `json:"successor,omitempty"` // the sender takes over
	Lock      bool `json:"lock,omitempty"`      // the sender takes the lock, too
	End       bool `json:"end,omitempty"`       // the process must end
	Reload    bool `json:"reload,omitempty"`    // the process must read the desired state again
	Brief     bool `json:"brief,omitempty"`     // the report needs no Reaches
	// Changed limits a reload to the new changes. Since is the Cursor of an earlier report.
	Changed bool   `json:"changed,omitempty"`
	Since   string `json:"since,omitempty"`
}

// offer is the answer to a new process. The lock, the listener for members and the listeners of the outlets follow in
// this order. Because the new process gets the lock, a third process cannot start in between.
type offer struct {
	Lock    bool     `json:"lock,omitempty"`
	Listen  string   `json:"listen"` // address for members; empty if there is no listener
	Outlets []string `json:"outlets"`
}

type (
	serving struct{}
	retired struct{}
)

// ErrRunning means that another process already serves the state directory.
var ErrRunning = errors.New("another process already serves the directory")

// Run runs the relay process of a state directory. If another process serves the directory, Run takes over from it, or
// fails with ErrRunning if takeOver is false. It returns after a call with End, or when a new process has taken over
// and the last connection is closed.
func Run(dir string, takeOver bool, log hclog.Logger) error {
	r := newRelay(dir, log)
	if err := r.start(takeOver); err != nil {
		return err
	}
	go r.serveCalls(r.control)
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	defer r.shortcuts.close()
	for {
		r.keepShortcuts()
		select {
		case <-r.ended:
			return nil
		case <-tick.C:
		}
		if r.isFinished() {
			return nil
		}
		if err := r.reloadIfChanged(); err != nil {
			log.Error("cannot read the desired state; nothing changes", "error", err)
		}
	}
}

// abandonedAfter is how long the process continues without its directory and without calls of a driver.
const abandonedAfter = time.Minute

// isFinished reports whether the process can end: it is abandoned, or a new process has taken over and the last
// connection is closed.
func (r *Relay) isFinished() bool {
	_, err := os.Stat(r.dir)
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, fs.ErrNotExist) && time.Since(r.called) > abandonedAfter {
		return true
	}
	return !r.retired.IsZero() && time.Since(r.retired) > checkEvery && r.conns.busy.Load() == 0
}

// start begins to serve the state directory.
func (r *Relay) start(takeOver bool) error {
	if link, err := handover.DialLost(r.dir); err == nil { // a process whose directory was deleted still serves
		if err = r.takeOver(link, false); err == nil {
			return nil
		}
		_ = link.Close()
		r.log.Warn("the takeover from a relay whose state directory was deleted has failed", "error", err)
	}
	for deadline := time.Now().Add(startTimeout); ; <-time.After(startPoll) {
		link, err := handover.Dial(r.dir)
		switch {
		case err == nil && !takeOver:
			return errors.Join(ErrRunning, link.Close())
		case err == nil:
			if err = r.takeOver(link, true); err == nil {
				return nil
			}
			_ = link.Close()
		case errors.Is(err, handover.ErrNoProcess):
			if err = r.lockAndListen(); err == nil {
				return r.restore()
			}
			if !errors.Is(err, handover.ErrLocked) {
				return err
			}
		default:
			return err
		}
		// Another process is just starting or ending.
		if time.Now().After(deadline) {
			return err
		}
	}
}

// lockAndListen takes the lock of the directory and opens the control socket.
func (r *Relay) lockAndListen() (err error) {
	if r.lock == nil {
		r.lock, err = handover.TakeLock(r.dir)
		if err != nil {
			return err
		}
	}
	r.control, err = handover.Listen(r.dir)
	if err != nil {
		return errors.Join(err, r.unlock())
	}
	return nil
}

// unlock releases the lock.
func (r *Relay) unlock() error {
	lock := r.lock
	r.lock = nil
	if lock == nil {
		return nil
	}
	return lock.Release()
}

// restore applies the saved state.
func (r *Relay) restore() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.addresses.load(); err != nil {
		r.log.Error("cannot read the addresses of the outlets; they change", "error", err)
	}
	for id, o := range r.outlets { // from the previous process
		r.addresses.set(id, o.address)
	}
	r.isRestored = true
	r.desired.Forget()
	return r.refresh()
}

// takeOver receives the listeners of the running process, serves them, and makes that process stop accepting. It also
// receives the lock, unless that was deleted with the directory.
func (r *Relay) takeOver(link *handover.Link, lock bool) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, r.unlock())
		}
	}()
	link.SetTimeout(startTimeout)
	var o offer
	if err := errors.Join(link.Send(call{Successor: true, Lock: lock}), link.Receive(&o)); err != nil {
		return err
	}
	if o.Lock {
		r.lock, err = link.ReceiveLock()
		if err != nil {
			return err
		}
	}
	d := r.desired
	if _, _, err := d.Refresh(); err != nil {
		return err
	}
	r.listensAt = o.Listen
	if o.Listen != "" {
		r.listener, err = link.ReceiveSocket()
		if err != nil {
			return err
		}
	}
	listeners := map[string]*net.TCPListener{}
	for _, id := range o.Outlets {
		listeners[id], err = link.ReceiveSocket()
		if err != nil {
			return err
		}
	}
	if _, err := r.trust.load(d.Settings.Identity); err != nil {
		return err
	}
	r.trust.revoke(&d.Plan)
	r.inlet.setServed(d.Endpoints.Serves) // before the first connection, so that members get complete updates
	if r.listener != nil {
		go r.inlet.accept(r.listener)
	}
	for id, l := range listeners {
		if e, isWanted := d.Endpoints.Reaches[id]; isWanted {
			r.takeOutlet(e, l)
		} else {
			_ = l.Close()
		}
	}
	if err := errors.Join(link.Send(serving{}), link.Receive(&retired{})); err != nil {
		r.log.Warn("the previous process has ended during the takeover", "error", err)
	}
	_ = link.Close()
	for deadline := time.Now().Add(startTimeout); ; <-time.After(startPoll) {
		if err = r.lockAndListen(); err == nil {
			return r.restore()
		}
		if !errors.Is(err, handover.ErrLocked) || time.Now().After(deadline) {
			return err
		}
	}
}

// serveCalls serves the connections of drivers and of a new process.
func (r *Relay) serveCalls(control *handover.Listener) {
	for {
		link, err := control.Accept()
		if err != nil {
			return // closed
		}
		go func() {
			if err := r.serveCaller(link); err != nil {
				r.log.Debug("a control connection has ended", "error", err)
			}
			_ = link.Close()
		}()
	}
}

func (r *Relay) serveCaller(link *handover.Link) error {
	for {
		var c call
		if err := link.Receive(&c); err != nil {
			return err
		}
		switch {
		case !r.recordCall():
			return ErrRunning // the caller connects again, and reaches the new process
		case c.Successor:
			return r.handOver(link, c.Lock)
		case c.End:
			r.end()
			return link.Send(retired{})
		case c.Reload && c.Changed:
			if err := r.reloadIfChanged(); err != nil {
				return err
			}
		case c.Reload:
			if err := r.reload(); err != nil {
				return err
			}
		}
		if err := link.Send(r.report(c)); err != nil {
			return err
		}
	}
}

// recordCall records the time of a call. It returns false if a new process has taken over.
func (r *Relay) recordCall() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.called = time.Now()
	return r.retired.IsZero()
}

// handOver sends the listeners to a new process. Afterwards this process only serves its open connections.
func (r *Relay) handOver(link *handover.Link, lock bool) error {
	link.SetTimeout(startTimeout)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.retired.IsZero() {
		return errors.New("another process has already taken over")
	}
	_ = r.addresses.compact() // without it, an earlier version gives closed outlets other ports
	o := offer{Lock: lock}
	var sockets []*net.TCPListener
	if r.listener != nil {
		o.Listen = r.listensAt
		sockets = append(sockets, r.listener)
	}
	for id, out := range r.outlets {
		if out.listener != nil {
			o.Outlets = append(o.Outlets, id)
			sockets = append(sockets, out.listener)
		}
	}
	if err := link.Send(o); err != nil {
		return err
	}
	if lock {
		if err := link.SendLock(r.lock); err != nil {
			return err
		}
	}
	for _, s := range sockets {
		if err := link.SendSocket(s); err != nil {
			return err
		}
	}
	if err := link.Receive(&serving{}); err != nil {
		return fmt.Errorf("the takeover by a new process has failed: %w", err)
	}
	r.log.Info("another process has taken over", "connections", r.conns.busy.Load())
	r.retired = time.Now()
	r.stopListening()
	_ = r.control.Close()
	_ = r.unlock()
	return link.Send(retired{})
}

// stopListening closes all listeners. Connections continue. r.mu must be held.
func (r *Relay) stopListening() {
	if r.listener != nil {
		_ = r.listener.Close() // the new process has a copy
		r.listener = nil
	}
	for id, o := range r.outlets {
		o.close()
		delete(r.outlets, id)
	}
	r.inlet.retire()
	for node, m := range r.members {
		m.close()
		delete(r.members, node)
	}
}

// end closes all listeners, deletes the state and ends the process.
func (r *Relay) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.ended:
		return
	default:
	}
	r.retired = time.Now()
	r.stopListening()
	_, _ = os.Remove(filepath.Join(r.dir, desiredFile)), r.addresses.remove() // a new relay writes its own
	removeChanges(r.dir)
	_ = r.control.Close()
	_ = r.unlock()
	close(r.ended)
}
