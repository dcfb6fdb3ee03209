package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// table is what this process knows of the node's table in the kernel. The table outlives instard (I9).
type table struct {
	changed chan struct{} // a link has got a port

	mu      sync.Mutex // held while nft runs; before Links.mu
	written string     // the latest definition
	listed  string     // what nft has listed after that
	intact  uint32     // the rulesGeneration in which nft has last listed the same

	holder     *holder
	held       string    // the definition of the held copies
	holdFailed time.Time // zero: the last attempt to hold them has succeeded
	isClosed   bool      // instard stops

	siblings map[netip.Addr]netip.Addr // the siblingAddresses that all UDP flows follow
	called   map[netip.AddrPort]string // the instances to which shortcuts have led
}

// NameAddress returns the address for the names that lead to a main link at a target. When it returns, the kernel
// translates calls to all its port links that have got an address from Listen.
func (l *Links) NameAddress(ctx context.Context, target, main string) (netip.Addr, error) {
	address, err := l.addressOf(target, main)
	if err != nil {
		return address, err
	}
	l.table.mu.Lock()
	defer l.table.mu.Unlock()

	address, err = l.routeName(address, main)
	if err != nil {
		return address, err
	}
	_, err = l.updateDirect()
	return address, errors.Join(err, l.writeTable(ctx))
}

func (l *Links) addressOf(target, main string) (netip.Addr, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.saved[target]
	switch {
	case at == nil || at.Ports[main] == 0:
		return netip.Addr{}, fmt.Errorf("the link %s does not listen", main)
	case !isIPv4(at.Host):
		return netip.Addr{}, fmt.Errorf("instances reach the node at %s, which is not an IPv4 address", at.Host)
	}
	address := nameAddress(target, at.Ports[main])
	for name, other := range l.saved { // earlier versions kept ports apart only within a target
		for link, port := range other.Ports {
			if name != target && nameAddress(name, port) == address {
				return netip.Addr{}, fmt.Errorf("the links %s and %s have the same port on two bridges", main, link)
			}
		}
	}
	return address, nil
}

// keepTable keeps the table while instances of this node have names, projects or direct ports, until ctx ends. A
// firewall that loads its rules may remove it at any time.
func (l *Links) keepTable(ctx context.Context) {
	tick := pulse.NewTicker(lookEvery)
	defer tick.Stop()
	watch := l.cfg.State.Watch(core.KindService, core.KindInstance, core.KindInstanceStatus,
		core.KindRoute, core.KindNode, core.KindMember)
	defer watch.Stop()
	defer l.closeTable(ctx)

	for update, warned := l.updateTable, false; ; {
		err := update(ctx)
		if err != nil && !warned && ctx.Err() == nil {
			l.cfg.Logger.Warn("instances may not reach other services by their names", "error", err)
		}
		warned = err != nil

		select {
		case <-tick.C:
			update = l.updateTable
		case <-l.table.changed:
			update = l.updateTable
		case <-watch.Changed():
			watch.Take()
			update = l.UpdateSiblings
		case <-ctx.Done():
			return
		}
	}
}

// updateTable writes or deletes the table, if the node has one.
func (l *Links) updateTable(ctx context.Context) error {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	name, view := l.tableName(), l.cfg.State.View()
	switch {
	case name == "":
		return nil
	case state.IsFrozen(view), l.hasNames(view), l.hasProjects(), l.hasGuards(): // a restored state may lack instances
		_, err := l.updateInstances()
		return errors.Join(err, l.writeTable(ctx), l.forgetEnded())
	}

	l.mu.Lock()
	hasDirect := directOf(l.saved) != nil
	l.mu.Unlock()
	l.table.written = ""
	l.table.release()
	err := deleteTables(ctx, name, hasDirect)
	if err != nil {
		return err
	}
	return l.saveTableName("")
}

// hasNames reports whether an instance of this node has names.
func (l *Links) hasNames(view *state.View) bool {
	for _, inst := range state.Instances.By(view, state.ByNode, l.cfg.Node) {
		if len(specOf(view, &inst).Names) > 0 && !hasEnded(view, &inst) {
			return true
		}
	}
	return false
}

// writeTable writes the table, unless the kernel has it already. The caller holds table.mu.
func (l *Links) writeTable(ctx context.Context) (failure error) {
	name := l.tableName()
	if name == "" {
		err := CheckNames(ctx)
		if err != nil {
			return err
		}
		// Nodes of two clusters on one machine may have the same name.
		name = fmt.Sprintf("instar-%s-%08x", l.cfg.Node, crc32.ChecksumIEEE([]byte(l.cfg.File)))
		err = l.saveTableName(name)
		if err != nil {
			return err
		}
	}
	l.mu.Lock()
	wanted, siblings := definition(name, l.saved), siblingAddresses(l.saved)
	d := directOf(l.saved)
	isRouted := d != nil && d.IsRouted
	l.mu.Unlock()

	tables := []string{"ip " + name}
	if d != nil {
		tables = append(tables, "inet "+name)
	}
	if isRouted {
		defer func() { failure = errors.Join(failure, addNamesRoute()) }() // the guards must not wait for it
	}

	l.noteGap(ctx, name)
	l.keepHeld(wanted)
	if wanted == l.table.written && l.table.isIntact(ctx, tables) {
		return nil
	}

	l.table.written, l.table.intact = "", 0
	_, err := nft(ctx, wanted)
	if err != nil {
		return err
	}
	l.table.written = wanted
	l.table.listed, _ = listTables(ctx, tables) // after an error, the next look writes the table again

	if len(siblings) > 0 && !maps.Equal(siblings, l.table.siblings) {
		if err := forgetFormerSiblings(siblings); err != nil {
			l.cfg.Logger.Warn("open UDP sockets may still send to replaced instances", "error", err)
		}
	}
	l.table.siblings = siblings
	return nil
}

// isIntact reports whether the kernel still has what was written.
func (t *table) isIntact(ctx context.Context, tables []string) bool {
	generation := rulesGeneration() // before nft, so that the next look sees a change in between
	if generation != 0 && generation == t.intact {
		return true
	}

	listed, err := listTables(ctx, tables)
	if err != nil || listed != t.listed {
		return false
	}
	t.intact = generation
	return true
}

// tableName returns the name of the node's table; empty: it has none.
func (l *Links) tableName() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return tableOf(l.saved)
}

func tableOf(saved map[string]*listeners) string {
	return cmp.Or(saved[core.LinkTarget], &listeners{}).Table
}

func (l *Links) saveTableName(name string) error {
	l.addTarget(core.LinkTarget, loopback)
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.saved[core.LinkTarget]
	before := at.Table
	at.Table = name
	err := durable.WriteJSON(l.cfg.File, l.saved)
	if err != nil {
		at.Table = before
		return fmt.Errorf("listeners of the links: %w", err)
	}
	return nil
}

// DeleteTable deletes the table of a node that does not run, if it has one. file is its Config.File.
func DeleteTable(ctx context.Context, file string) error {
	var saved map[string]*listeners
	err := durable.ReadJSON(file, &saved)
	if err == nil && tableOf(saved) != "" {
		for number, g := range cmp.Or(directOf(saved), &direct{}).Guards {
			if g.isInUse(number) {
				return fmt.Errorf("the table %s stays, because a program still listens at the direct port %d",
					tableOf(saved), number)
			}
		}
		err = deleteTables(ctx, tableOf(saved), directOf(saved) != nil)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the table for names: %w", err)
	}
	return nil
}

func deleteTables(ctx context.Context, name string, hasDirect bool) error {
	_, err := nft(ctx, deletion(name))
	if err != nil || !hasDirect {
		return err
	}

	_, err = nft(ctx, guardDeletion(name))
	return errors.Join(err, deleteNamesRoute())
}
