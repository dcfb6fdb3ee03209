package backups

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/seaweed"
)

// eachStore runs a test with a directory and the oldest restic, and with S3 and a new restic.
func eachStore(t *testing.T, run func(*harness.BackedUp)) {
	t.Run("directory", func(t *testing.T) {
		t.Parallel()
		run(newBackedUp(t, os.Getenv("PATH")))
	})
	t.Run("s3", func(t *testing.T) {
		t.Parallel()
		server, err := seaweed.Start(t.Context(), t.TempDir())
		harness.FailOn(t, err)
		t.Cleanup(server.Close)
		b := newBackedUp(t, filepath.Dir(harness.DevelopmentTool(t, "restic"))+":"+os.Getenv("PATH"))
		b.Repository = "s3:" + server.Endpoint + "/backups"
		b.Change = func(file string, edit func([]byte)) error { return server.Change(t.Context(), "backups/"+file, edit) }
		run(b)
	})
}

func newBackedUp(t *testing.T, path string) *harness.BackedUp {
	need.Root(t)
	b := &harness.BackedUp{Path: path, Credentials: filepath.Join(t.TempDir(), "store.env")}
	b.Repository, b.Password = harness.ResticPlace(t)
	harness.FailOn(t,
		os.WriteFile(b.Credentials, []byte("\ufeff"+strings.ReplaceAll(seaweed.Credentials, "\n", "\r\n")), 0o600))
	b.Change = func(file string, edit func([]byte)) error {
		data, err := os.ReadFile(filepath.Join(b.Repository, file))
		harness.FailOn(t, err)
		edit(data)
		return os.WriteFile(filepath.Join(b.Repository, file), data, 0o600)
	}
	b.StartMachine(t, "shop", "first")
	b.SetSecretValue("word", "hidden", "db")
	b.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "$WORD", More: `env = { WORD = secret.word }`})
	b.InVolume(`mkdir t; cd t; head -c 3M /dev/urandom >a; ln a b; ln -s a c; chmod 640 a; truncate -s 50M d
		mkfifo e; mkdir -m 2750 'f ü'; chown -hR --reference=.. .; echo >g; chown 12:34 g`)
	harness.FailOn(t, unix.Setxattr(filepath.Join(b.Volume(), "t/a"), "trusted.note", []byte("kept"), 0))
	return b
}

// loseSite replaces the node by an empty one with other names, and returns the command that restores everything.
func loseSite(b *harness.BackedUp) []string {
	harness.FailOn(b.T, b.Node.Teardown(b.Context()))
	b.StartMachine(b.T, "main", "second")
	return restoreAll(b)
}

func restoreAll(b *harness.BackedUp) []string {
	return []string{
		"backup", "restore", "-all", "-yes", "-repository", b.Repository, "-env-file", b.Credentials,
		"-password-file", b.Password,
	}
}

func initBackups(b *harness.BackedUp, flags ...string) {
	b.Helper()
	b.Must(append([]string{
		"backup", "init", b.Repository, "-password-file", b.Password, "-env-file", b.Credentials,
	}, flags...)...)
}

// restic runs restic by itself.
func restic(b *harness.BackedUp, args string) string {
	b.Helper()
	return harness.ScriptIn(b.T, b.Dir, fmt.Sprintf("%s PATH=%q restic --no-cache --no-lock -q -p %q -r %q %s",
		strings.ReplaceAll(seaweed.Credentials, "\n", " "), b.Path, b.Password, b.Repository, args))
}

// tree describes the files that newBackedUp has made. Each node chooses the user of a service.
func tree(b *harness.BackedUp) string {
	b.Helper()
	note := make([]byte, 16)
	size, err := unix.Getxattr(filepath.Join(b.Volume(), "t/a"), "trusted.note", note)
	harness.FailOn(b.T, err)
	return string(note[:size]) + b.InVolume(`find t -printf '%p %y %m %n %l %U:%G ' -type l -o -printf %T@ , -printf '\n' |
		sed "s/$(stat -c %u:%g .)/service/" | sort; cksum t/a t/d; du -m t/d`)
}

func wantTree(b *harness.BackedUp, saved string) {
	b.Helper()
	if now := tree(b); now != saved {
		b.Fatalf("restored:\n%s\nsaved:\n%s", now, saved)
	}
}

// lastJob waits until no job runs, and returns the newest.
func lastJob(b *harness.BackedUp) (last core.BackupJobView) {
	b.Helper()
	b.Await("the end of the jobs", func() bool {
		jobs, err := b.Node.API.BackupJobs(b.Context(), client.List{})
		harness.FailOn(b.T, err)
		last = slices.MaxFunc(jobs.Items, func(x, y core.BackupJobView) int { return x.Created.Compare(y.Created) })
		return !slices.ContainsFunc(jobs.Items, func(j core.BackupJobView) bool { return j.IsRunning() })
	})
	return last
}

// transferIs matches the event in which the transfer of a volume gets a state.
func transferIs(state core.TransferState) func(core.Event) bool {
	return func(e core.Event) bool {
		var t core.BackupTransfer
		return e.Kind == core.KindBackupTransfer && json.Unmarshal(e.Object, &t) == nil && t.IsManaged() && t.State == state
	}
}
