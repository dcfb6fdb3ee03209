package plane

import (
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// The files with the addresses of the outlets.
const (
	addressesFile = "places.json"
	recentFile    = "places-recent.json" // overrides addressesFile; an empty address removes one
)

// maxRecent is the number of addresses that are written with each change at most, before all are written once.
const maxRecent = 256

// addresses are those of the outlets, by id. The next process needs them, because proxies have them in their routes.
type addresses struct {
	dir         string
	all, recent map[string]netip.AddrPort
	isChanged   bool
}

func newAddresses(dir string) *addresses {
	return &addresses{dir: dir, all: map[string]netip.AddrPort{}, recent: map[string]netip.AddrPort{}}
}

// load reads the addresses of the last process. After an error there are none.
func (a *addresses) load() error {
	var all, recent map[string]netip.AddrPort
	for name, into := range map[string]*map[string]netip.AddrPort{addressesFile: &all, recentFile: &recent} {
		if err := durable.ReadJSON(filepath.Join(a.dir, name), into); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(err, a.remove())
		}
	}
	maps.Copy(a.all, all)
	for id, address := range recent {
		a.set(id, address)
	}
	return nil
}

// set changes an address. The zero value removes it.
func (a *addresses) set(id string, address netip.AddrPort) {
	if a.all[id] == address {
		return
	}
	a.all[id], a.recent[id], a.isChanged = address, address, true
	if !address.IsValid() {
		delete(a.all, id)
	}
}

// save writes the changes. The two files are correct together after each step.
func (a *addresses) save() error {
	if !a.isChanged {
		return nil
	}
	if err := durable.WriteJSON(filepath.Join(a.dir, recentFile), a.recent); err != nil {
		return err
	}
	a.isChanged = false
	if len(a.recent) < min(maxRecent, len(a.all)) {
		return nil
	}
	return a.compact()
}

// compact leaves only addressesFile, which is all that an earlier version reads.
func (a *addresses) compact() error {
	if err := durable.WriteJSON(filepath.Join(a.dir, addressesFile), a.all); err != nil {
		return err
	}
	a.recent = map[string]netip.AddrPort{}
	return os.RemoveAll(filepath.Join(a.dir, recentFile))
}

func (a *addresses) remove() error {
	return errors.Join(os.RemoveAll(filepath.Join(a.dir, addressesFile)), os.RemoveAll(filepath.Join(a.dir, recentFile)))
}
