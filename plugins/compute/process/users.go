package process

import (
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// users assigns a unique user id to every instance, unless its service keeps one (users_kept.go).
//
// With a shared account, instances could signal and trace each other, and read each other's environment and files. With
// unique ids the kernel isolates them, and the id identifies all processes of an instance.
type users struct {
	mu     sync.Mutex
	within idRange
	next   int
	owners map[int]string

	keeping sync.Mutex
	kept    map[string]int // by service
	file    string         // that has kept
}

// assign assigns an id that was not used recently.
func (u *users) assign(owner string) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for range u.within.last - u.within.first + 1 {
		id := u.next
		u.next++
		if u.next > u.within.last {
			u.next = u.within.first
		}
		if u.owners[id] == "" {
			u.owners[id] = owner
			return id, nil
		}
	}
	return 0, sdk.Unavailable(0, "no free user id in %d-%d; for a larger range, %s",
		u.within.first, u.within.last, setting.InTarget("uid_range", "FIRST-LAST"))
}

// claim assigns a certain id to an instance, unless another one has it.
func (u *users) claim(owner string, id int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.within.has(id) || u.owners[id] != "" {
		return false
	}
	u.owners[id] = owner
	return true
}

func (u *users) setRange(r idRange, seed int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if r != u.within {
		u.within = r
		u.next = r.first + seed%(r.last-r.first+1)
	}
}

func (u *users) restore(owner string, id int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.owners[id] = owner
}

func (u *users) release(owner string, id int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.owners[id] == owner {
		delete(u.owners, id)
	}
}

// chooseUser returns the user and group of an instance, or nil for those of the driver. own is true if the id was
// assigned to this instance alone.
func (t *target) chooseUser(spec *sdk.InstanceSpec, asked string) (uid, gid *int, own bool, err error) {
	cfg := t.settings()
	if asked != "" && asked != cfg.User && !slices.Contains(cfg.AllowedUsers, asked) {
		return nil, nil, false, sdk.InvalidConfig("user",
			"the target %q does not allow the user %q; an administrator can %s",
			t.name, asked, setting.Allow("allowed_users", asked))
	}
	if asked == "" {
		asked = cfg.User
	}
	if os.Geteuid() != 0 {
		if asked != "" && !isSelf(asked) {
			return nil, nil, false, sdk.InvalidConfig("user", "the driver is not root and cannot run instances as %q", asked)
		}
		return nil, nil, false, nil
	}
	if asked != "" {
		u, g, err := findUser(asked)
		if err != nil {
			return nil, nil, false, sdk.InvalidConfig("user", "%w", err)
		}
		return &u, &g, false, nil
	}

	usual := ownerOfVolumes(spec.Volumes)
	if t.runsAs(spec, usual) { // a task joins that instance, which must keep its files
		return &usual, &usual, false, nil
	}
	if needsKeptUser(spec.Volumes) {
		n, err := t.users.keep(spec.Service, cfg.UIDRange, usual)
		return &n, &n, false, err
	}
	if t.users.claim(spec.ID, usual) {
		g := usual
		return &usual, &g, true, nil
	}
	n, err := t.users.assign(spec.ID)
	if err != nil {
		return nil, nil, false, err
	}
	g := n
	return &n, &g, true, nil
}

// runsAs reports whether a running instance of the same service has a user id to itself.
func (t *target) runsAs(spec *sdk.InstanceSpec, uid int) bool {
	t.users.mu.Lock()
	id := t.users.owners[uid]
	t.users.mu.Unlock()

	holder, err := t.find(id)
	if err != nil {
		return false
	}
	return holder.running() && holder.rec.Cluster == spec.Cluster && holder.rec.Service == spec.Service
}

func isSelf(name string) bool {
	uid, _, err := findUser(name)
	return err == nil && uid == os.Geteuid()
}

// findUser finds a user by name or number.
func findUser(name string) (uid, gid int, err error) {
	u, err := user.Lookup(name)
	if err != nil {
		if _, convErr := strconv.Atoi(name); convErr != nil {
			return 0, 0, fmt.Errorf("this node has no user %q: %w", name, err)
		}
		u, err = user.LookupId(name)
		if err != nil {
			return 0, 0, fmt.Errorf("this node has no user with number %s: %w", name, err)
		}
	}
	uid, err = strconv.Atoi(u.Uid)
	if err != nil {
		return 0, 0, err
	}
	gid, err = strconv.Atoi(u.Gid)
	return uid, gid, err
}

// isMapped reports whether the ids exist in the driver's user namespace. In a container they may be missing.
func (r idRange) isMapped() bool {
	data, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return true // no user namespaces in this kernel
	}
	for line := range strings.Lines(string(data)) {
		var inside, outside, count int
		if _, err := fmt.Sscan(line, &inside, &outside, &count); err == nil && r.first >= inside && r.last < inside+count {
			return true
		}
	}
	return false
}
