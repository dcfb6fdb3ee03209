package driverhost

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
)

// A rollback needs the old binary, which is not on disk any more. So a copy of the running binary is kept until the new
// process has worked for some time:
//
//	targets/KIND_DRIVER_NAME/previous/SHA256/BINARY

func (t *target) previousDir() string { return filepath.Join(t.dir, "previous") }

// keepBinary copies the binary of a running process, unless it is already such a copy.
func (t *target) keepBinary(s *session) error {
	if kept, ok := t.previous(); ok && kept.digest == s.digest {
		return nil
	}
	s.settled = false // if it stays, it deletes the copy again
	if err := os.RemoveAll(t.previousDir()); err != nil {
		return err
	}
	dir := filepath.Join(t.previousDir(), strings.TrimPrefix(string(s.digest), "sha256:"))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, binaryName(t.key.kind, t.key.driver))
	err := copyProgram(s.proc.State().PID, path)
	if err == nil {
		var digest core.Digest
		digest, err = lockfile.Digest(path)
		if err == nil && digest != s.digest {
			err = fmt.Errorf("process %d executes %s, and was launched from %s",
				s.proc.State().PID, digest.Short(), s.digest.Short())
		}
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(t.previousDir())) // an incomplete copy is not useful
	}
	return nil
}

// copyProgram copies the binary of a running process, also if its file was deleted.
func copyProgram(pid int, path string) error {
	from, err := os.Open("/proc/" + strconv.Itoa(pid) + "/exe")
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read
	to, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o700)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Sync(), to.Close())
}

// previous returns the stored copy; false if there is none, or if it is damaged.
func (t *target) previous() (image, bool) {
	entries, err := os.ReadDir(t.previousDir())
	if errors.Is(err, fs.ErrNotExist) {
		return image{}, false
	}
	for _, e := range entries {
		img, readErr := t.host.images.read(filepath.Join(t.previousDir(), e.Name(), binaryName(t.key.kind, t.key.driver)))
		if readErr == nil && string(img.digest) == "sha256:"+e.Name() {
			return img, true
		}
		err = errors.Join(err, readErr)
	}
	if err != nil {
		t.log.Warn("the copy of the previous binary cannot be used", "error", err)
	}
	return image{}, false
}

// crashLimit is the number of crashes after which a new binary is bad. One is not enough, because the process may have
// been killed.
const crashLimit = 2

// isBad records that a new binary has failed, and reports whether to return to the previous one.
func (t *target) isBad(path string, digest core.Digest, crashed bool, cause error) bool {
	kept, ok := t.previous()
	if !ok || kept.digest == digest {
		return false
	}
	if t.upgrade.digest != digest {
		t.upgrade = upgradePlan{digest: digest, since: time.Now()}
	}
	if crashed {
		t.upgrade.crashes++
	}
	if crashed && t.upgrade.crashes < crashLimit {
		return false
	}
	t.upgrade.failed, t.upgrade.next = true, time.Now().Add(10*t.upgrade.pause.next())
	t.setOutdated(fmt.Sprintf(
		"the old version (%s) still runs because the new binary %s does not work: %s; its log is %s%s",
		kept.digest.Short(), digest.Short(), sentence(cause), t.logPath(), t.rollbackHint(path)))
	return true
}

// rollbackHint returns the end of a reason, with the command that puts the previous binary in place of a new one.
func (t *target) rollbackHint(installed string) string {
	kept, ok := t.previous()
	if !ok {
		return ""
	}
	if t.isPinned() {
		return ". To roll back, restore the previous driver block with `instar cluster configure DIR`"
	}
	return fmt.Sprintf(". To roll back, run on the node: instar driver install -upgrade -data-dir %s -dir %s %s",
		filepath.Dir(t.host.cfg.LockFile), filepath.Dir(installed), kept.path)
}

// settle deletes the previous binary when the new one has worked for some time.
func (t *target) settle(s *session) {
	if s.settled || s.up.IsZero() || time.Since(s.up) < s.timing.stable {
		return
	}
	s.settled = true
	t.upgrade = upgradePlan{}
	if err := os.RemoveAll(t.previousDir()); err != nil {
		t.log.Warn("removing the previous binary", "error", err)
	}
}
