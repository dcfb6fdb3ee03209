package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
)

// accountName is the name of user ids without an account on the machine. It is the same for all services and revisions,
// because some programs store it: PostgreSQL names the owner of a new database after it.
const accountName = "instar"

// nameOf returns the machine's name for a user id, and whether it has one.
func nameOf(uid int) (string, bool) {
	u, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return accountName, false
	}
	return u.Username, true
}

// writeAccounts writes the instance's own /etc/passwd and /etc/group if its user has no account on the machine. They
// are copies of the machine's files with an additional entry. It is the first one, so that it takes precedence over
// another user with that name.
func writeAccounts(dir string, uid, gid *int, home string) error {
	if uid == nil {
		return nil
	}
	if _, known := nameOf(*uid); known {
		return nil
	}
	if strings.ContainsAny(home, ":\n") {
		home = "/" // the file format does not allow these characters
	}
	folder := filepath.Join(dir, launch.Accounts)
	if err := makeDir(folder); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	for name, entry := range map[string]string{
		"passwd": fmt.Sprintf("%s:x:%d:%d::%s:/bin/sh\n", accountName, *uid, *gid, home),
		"group":  fmt.Sprintf("%s:x:%d:\n", accountName, *gid),
	} {
		rest, err := os.ReadFile(filepath.Join("/etc", name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // the machine has no such file to replace
		}
		if err != nil {
			return err
		}
		path := filepath.Join(folder, name)
		if err := errors.Join(os.WriteFile(path, append([]byte(entry), rest...), 0o644), os.Chmod(path, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

// accountsEvery is how often the driver looks whether the machine's account files were replaced.
const accountsEvery = time.Second

// watchAccounts restores the account files of all instances after each change of the machine's, until ctx ends.
func (t *target) watchAccounts(ctx context.Context) {
	tick := time.NewTicker(accountsEvery)
	defer tick.Stop()
	seen := map[string]time.Time{}
	for {
		for _, name := range launch.AccountFiles {
			changed := changeTime(filepath.Join("/etc", name))
			if changed.Equal(seen[name]) {
				continue
			}
			seen[name] = changed
			for _, i := range t.all() {
				if err := i.restoreAccount(name); err != nil {
					t.logger.Warn("the user of an instance has lost its name", "instance", i.rec.ID, "error", err)
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// changeTime returns when a file was last changed or renamed; zero if it is missing.
func changeTime(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()).UTC()
}

// restoreAccount shows a running instance its own copy of a file in /etc again, if it has lost that.
func (i *instance) restoreAccount(name string) error {
	i.mu.Lock()
	state, id := i.state, i.id
	i.mu.Unlock()
	if state != sdk.StateRunning || i.rec.Plan.View == nil {
		return nil
	}
	return launch.RestoreAccount(i.dir, name, id)
}

// accountDifferences restores the account files of an instance, and returns those that it cannot restore. A file that
// is older than the instance was never mounted, so a new instance would not have it either.
func (i *instance) accountDifferences() (found []difference) {
	for _, name := range launch.AccountFiles {
		path := filepath.Join("/etc", name)
		if i.restoreAccount(name) != nil && changeTime(path).After(i.rec.Created) {
			found = append(found, difference{
				what: "account " + name, got: "lost", cause: path + " was replaced, and the user of the instance has no name",
			})
		}
	}
	return found
}
