package process

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// keptUsersFile has, in the state directory, the user ids that services keep.
const keptUsersFile = "users.json"

// needsKeptUser reports whether an instance writes to a source or a shared volume. The driver must not change owners
// there, so all instances of the service need the same user.
func needsKeptUser(volumes []sdk.Volume) bool {
	return slices.ContainsFunc(volumes, func(v sdk.Volume) bool { return !v.Own && !v.ReadOnly })
}

func (r idRange) has(id int) bool { return id >= r.first && id <= r.last }

// idOf returns the preferred id of a service. It is the same on each machine, also after a restore. Files have it as
// their owner, so the formula must not change.
func (r idRange) idOf(service string) int {
	return r.first + int(crc32.ChecksumIEEE([]byte(service))%uint32(r.last-r.first+1))
}

// keeper is the owner of a kept id. No id of an instance has a space.
func keeper(service string) string { return "service " + service }

// loadKept reserves the ids that services keep. It runs before all other calls.
func (u *users) loadKept(file string) error {
	u.file, u.kept = file, map[string]int{}
	err := durable.ReadJSON(file, &u.kept)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	for service, id := range u.kept {
		u.restore(keeper(service), id)
	}
	return nil
}

// keep returns the id of a service. No other service gets it afterwards. usual is the preferred one, or -1.
func (u *users) keep(service string, within idRange, usual int) (id int, err error) {
	u.keeping.Lock()
	defer u.keeping.Unlock()

	switch owner := keeper(service); {
	case within.has(u.kept[service]):
		return u.kept[service], nil
	case u.claim(owner, usual):
		id = usual
	case u.claim(owner, within.idOf(service)):
		id = within.idOf(service)
	default:
		id, err = u.assign(owner)
	}
	if err != nil {
		return 0, err
	}

	u.kept[service] = id
	if err := durable.WriteJSON(u.file, u.kept); err != nil {
		delete(u.kept, service)
		u.release(keeper(service), id)
		return 0, fmt.Errorf("store the user of service %s: %w", service, err)
	}
	return id, nil
}

// mayBeKept reports whether several instances of a service may have an id.
func (u *users) mayBeKept(service string, within idRange, id int) bool {
	u.keeping.Lock()
	defer u.keeping.Unlock()
	return id == u.kept[service] || id == within.idOf(service)
}
