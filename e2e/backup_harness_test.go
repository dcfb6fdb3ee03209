package e2e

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
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/seaweed"
)

// backedUp is a node with the service db, which has a secret and a volume with all kinds of files, and a place for a
// repository.
type backedUp struct {
	*cluster
	repository, password, credentials string
	path                              string // the PATH that has restic
	change                            func(file string, edit func([]byte)) error
}

// eachStore runs a test with a directory and the oldest restic, and with S3 and a new restic.
func eachStore(t *testing.T, run func(*backedUp)) {
	t.Run("directory", func(t *testing.T) {
		t.Parallel()
		run(newBackedUp(t, os.Getenv("PATH")))
	})
	t.Run("s3", func(t *testing.T) {
		t.Parallel()
		server, err := seaweed.Start(t.Context(), t.TempDir())
		failOn(t, err)
		t.Cleanup(server.Close)
		b := newBackedUp(t, filepath.Dir(developmentTool(t, "restic"))+":"+os.Getenv("PATH"))
		b.repository = "s3:" + server.Endpoint + "/backups"
		b.change = func(file string, edit func([]byte)) error { return server.Change(t.Context(), "backups/"+file, edit) }
		run(b)
	})
}

func newBackedUp(t *testing.T, path string) *backedUp {
	need.Root(t)
	b := &backedUp{path: path, credentials: filepath.Join(t.TempDir(), "store.env")}
	b.repository, b.password = resticPlace(t)
	failOn(t, os.WriteFile(b.credentials, []byte("\ufeff"+strings.ReplaceAll(seaweed.Credentials, "\n", "\r\n")), 0o600))
	b.change = func(file string, edit func([]byte)) error {
		data, err := os.ReadFile(filepath.Join(b.repository, file))
		failOn(t, err)
		edit(data)
		return os.WriteFile(filepath.Join(b.repository, file), data, 0o600)
	}
	b.startMachine(t, "shop", "first")
	b.setSecretValue("word", "hidden", "db")
	b.applyDiary(diary{name: "db", volume: "data", word: "$WORD", more: `env = { WORD = secret.word }`})
	b.inVolume(`mkdir t; cd t; head -c 3M /dev/urandom >a; ln a b; ln -s a c; chmod 640 a; truncate -s 50M d
		mkfifo e; mkdir -m 2750 'f ü'; chown -hR --reference=.. .; echo >g; chown 12:34 g`)
	failOn(t, unix.Setxattr(filepath.Join(b.volume(), "t/a"), "trusted.note", []byte("kept"), 0))
	return b
}

// startMachine starts a new standalone node, configured like that of the package.
func (b *backedUp) startMachine(t *testing.T, cluster, name string) {
	config := filepath.Join(t.TempDir(), "instard.hcl")
	failOn(t, os.WriteFile(config, fmt.Appendf(nil, `cluster = %q
node { name = %q }
compute "process" "local" {}
traffic "proxy" "local" {}
`, cluster, name), 0o600))
	wrap := func(command []string) []string { return append([]string{"env", "PATH=" + b.path}, command...) }
	b.cluster = startCluster(t, node.Options{Config: config, Wrap: wrap}, func(string) {})
}

// loseSite replaces the node by an empty one with other names, and returns the command that restores everything.
func (b *backedUp) loseSite() []string {
	failOn(b.T, b.node.Teardown(b.Context()))
	b.startMachine(b.T, "main", "second")
	return b.restoreAll()
}

func (b *backedUp) restoreAll() []string {
	return []string{
		"backup", "restore", "-all", "-yes", "-repository", b.repository, "-env-file", b.credentials,
		"-password-file", b.password,
	}
}

func (b *backedUp) initBackups(flags ...string) {
	b.Helper()
	b.must(append([]string{
		"backup", "init", b.repository, "-password-file", b.password, "-env-file", b.credentials,
	}, flags...)...)
}

// restic runs restic by itself.
func (b *backedUp) restic(args string) string {
	b.Helper()
	return scriptIn(b.T, b.dir, fmt.Sprintf("%s PATH=%q restic --no-cache --no-lock -q -p %q -r %q %s",
		strings.ReplaceAll(seaweed.Credentials, "\n", " "), b.path, b.password, b.repository, args))
}

func (b *backedUp) volume() string {
	b.Helper()
	view, err := b.node.API.Volume(b.Context(), "db", "data")
	failOn(b.T, err)
	return filepath.Join(b.node.DataDir(), "volumes/db/data", fmt.Sprint(view.Volume.Number))
}

func (b *backedUp) inVolume(script string) string {
	b.Helper()
	return scriptIn(b.T, b.volume(), script)
}

// tree describes the files that newBackedUp has made. Each node chooses the user of a service.
func (b *backedUp) tree() string {
	b.Helper()
	note := make([]byte, 16)
	size, err := unix.Getxattr(filepath.Join(b.volume(), "t/a"), "trusted.note", note)
	failOn(b.T, err)
	return string(note[:size]) + b.inVolume(`find t -printf '%p %y %m %n %l %U:%G ' -type l -o -printf %T@ , -printf '\n' |
		sed "s/$(stat -c %u:%g .)/service/" | sort; cksum t/a t/d; du -m t/d`)
}

func (b *backedUp) wantTree(saved string) {
	b.Helper()
	if now := b.tree(); now != saved {
		b.Fatalf("restored:\n%s\nsaved:\n%s", now, saved)
	}
}

// lastJob waits until no job runs, and returns the newest.
func (b *backedUp) lastJob() (last core.BackupJobView) {
	b.Helper()
	b.await("the end of the jobs", func() bool {
		jobs, err := b.node.API.BackupJobs(b.Context(), client.List{})
		failOn(b.T, err)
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
