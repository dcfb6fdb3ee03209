package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/node"
)

// The parts of a definition that differ in a copy.
var (
	identity    = regexp.MustCompile(`(?s)<name>.*</metadata>`)
	seedPath    = regexp.MustCompile(`<source file='([^']+)'`)
	instanceDir = regexp.MustCompile(`'[^']*/instances/[^/]+/`)
)

// floor replaces domains with nothing but libvirt.
type floor struct {
	hypervisor *hypervisor.Hypervisor
	definition string // of a domain of instar
	guests     []guest
	version    int
}

type guest struct{ name, address string }

// newFloor copies the definition and the seed of a running instance, and starts the first guests.
func newFloor(ctx context.Context, h *hypervisor.Hypervisor, count int) (*floor, error) {
	names, err := h.Virsh(ctx, "list --name")
	if err != nil {
		return nil, err
	}
	first, _, _ := strings.Cut(names, "\n")
	definition, err := h.Virsh(ctx, "dumpxml --inactive "+first)
	if err != nil {
		return nil, err
	}
	found := seedPath.FindStringSubmatch(definition)
	if found == nil {
		return nil, fmt.Errorf("domain %s has no seed", first)
	}
	seed, err := os.ReadFile(found[1])
	copied := filepath.Join(h.Dir, "seed.iso")
	if err := errors.Join(err, os.WriteFile(copied, seed, 0o644)); err != nil {
		return nil, err
	}
	f := &floor{hypervisor: h, definition: strings.ReplaceAll(definition, found[1], copied), guests: make([]guest, count)}
	err = f.startAll(ctx)
	return f, err
}

func (f *floor) replace(ctx context.Context) error {
	old := f.guests
	if err := f.startAll(ctx); err != nil {
		return err
	}
	return forEach(old, func(g guest) error { return f.stop(ctx, g) })
}

func (f *floor) startAll(ctx context.Context) error {
	f.version++
	f.guests = make([]guest, len(f.guests))
	for n := range f.guests {
		address, err := node.FreeAddress()
		if err != nil {
			return err
		}
		f.guests[n] = guest{fmt.Sprintf("floor-%d-%d", f.version, n), address}
	}
	return forEach(f.guests, func(g guest) error { return f.start(ctx, g) })
}

// start returns when a new guest answers.
func (f *floor) start(ctx context.Context, g guest) error {
	path := filepath.Join(f.hypervisor.Dir, g.name)
	definition := identity.ReplaceAllLiteralString(f.definition, "<name>"+g.name+"</name>")
	if err := os.WriteFile(path, []byte(instanceDir.ReplaceAllLiteralString(definition, "'"+path+".")),
		0o600); err != nil {
		return err
	}
	_, err := f.hypervisor.Virsh(ctx,
		fmt.Sprintf("define %s; start %s; qemu-monitor-command %[2]s --hmp hostfwd_add hostnet0 tcp:%s-:%d",
			path, g.name, g.address, guestPort))
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+g.address, http.NoBody)
	if err != nil {
		return err
	}
	checker := &http.Client{Timeout: checkTimeout}
	return await(ctx, checkEvery, func() bool {
		resp, err := checker.Do(req)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// stop returns when QEMU has released the guest's port. Polling with virsh would make the floor slower.
func (f *floor) stop(ctx context.Context, g guest) error {
	if _, err := f.hypervisor.Virsh(ctx, fmt.Sprintf("undefine %s; shutdown --mode acpi %[1]s", g.name)); err != nil {
		return err
	}
	return await(ctx, 50*time.Millisecond, func() bool {
		l, err := net.Listen("tcp", g.address)
		return err == nil && l.Close() == nil
	})
}

// forEach calls f for all guests at the same time.
func forEach(guests []guest, f func(guest) error) error {
	var group sync.WaitGroup
	errs := make([]error, len(guests))
	for n, g := range guests {
		group.Go(func() { errs[n] = f(g) })
	}
	group.Wait()
	return errors.Join(errs...)
}
