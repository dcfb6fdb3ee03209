package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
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
		err = writeEtcFile(dir, name, entry+string(rest))
		if err != nil {
			return err
		}
	}
	return nil
}
