package backups

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
)

// lockingWriter declares a service that locks its volume, and appends a line to the file "starts" in it: its version,
// or "twice" if another process has the lock. volume has further attributes of the volume.
func lockingWriter(c *harness.Cluster, name, version, volume string) string {
	const script = "exec 9>data/lock; flock -n 9 || VERSION=twice; echo $VERSION >>data/starts; exec sleep 3600"
	return fmt.Sprintf(`service %q {
  artifact { source = %q }
  compute "process" { command = ["./announce", %q, "/bin/sh", "-c", %q] }
  env = { VERSION = %q }
  volume "data" {
    path = "data"
    %s
  }
  rollout { bake = "0s" }
}
`, name, harness.Built.Hello, c.Births.URL, script, version, volume)
}

// awaitStarts waits for as many lines of a lockingWriter as are wanted, and compares them.
func awaitStarts(c *harness.Cluster, service string, want ...string) {
	c.Helper()
	var lines []string
	c.Await(fmt.Sprintf("%d starts of %s", len(want), service), func() bool {
		// missing before the first start
		data, _ := os.ReadFile(filepath.Join(c.Dir, "d", "volumes", service, "data", "1", "starts"))
		lines = strings.Fields(string(data))
		return len(lines) >= len(want)
	})
	if strings.Join(lines, " ") != strings.Join(want, " ") {
		c.Fatalf("I11: the starts of %s are %q, want %q", service, lines, want)
	}
}

// After a restore, db runs in a revision that the snapshot lacks, and the snapshot lacks the whole service late.
func TestI11RestoreNeverStartsASecondWriter(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.ApplyDeclarations(lockingWriter(c, "db", "1", ""))
	awaitStarts(c, "db", "1")
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file)
	c.ApplyDeclarations(lockingWriter(c, "db", "2", "") + lockingWriter(c, "late", "1", ""))
	awaitStarts(c, "db", "1", "2")
	awaitStarts(c, "late", "1")

	c.Must("snapshot", "restore", file, "-yes")
	shown := c.ApproveWhenReported()
	awaitStarts(c, "db", "1", "2", "1")
	c.MustContain(shown, "stopped first, because the service must run once: db-")
	c.Await("the recovery ends", func() bool { _, ok := c.Recovery(); return !ok })
	c.MustContain(c.Must("status"), "service late has running instances that are unknown")
	c.MustContain(c.Must("instance", "list", "late"), "late-", "unknown")

	declarations := filepath.Join(c.Dir, "late.hcl")
	harness.FailOn(t, os.WriteFile(declarations, []byte(lockingWriter(c, "late", "2", "")), 0o600))
	c.Must("apply", "-yes", "-detach", declarations)
	c.Await("the new instance waits", func() bool {
		return strings.Contains(c.Must("instance", "list", "late"), "is not created yet")
	})
	awaitStarts(c, "late", "1")
	c.Must("recovery", "approve", "-destroy-unknown", "-yes", "-wait")
	if out := c.Must("status"); strings.Contains(out, "are unknown") {
		t.Errorf("an instance is still unknown:\n%s", out)
	}
	awaitStarts(c, "late", "1", "2")
}

// Whatever names the approval also says what to do after a wrong restore, and that works.
func TestWrongRestoreIsReplacedByAnother(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	wrong, right := filepath.Join(c.Dir, "wrong.instar"), filepath.Join(c.Dir, "right.instar")
	c.Saved(wrong)
	c.ApplyDeclarations(lockingWriter(c, "db", "1", ""))
	c.Saved(right)

	advice := []string{"cannot be undone", "instar snapshot restore FILE"}
	c.MustContain(c.Must("snapshot", "restore", wrong, "-yes"), advice...)
	c.MustContain(c.Must("recovery", "show"), advice...)
	c.MustContain(c.MustFail("service", "scale", "db", "0"), advice...)
	_, status := c.Instar("status")
	c.MustContain(status, advice...)

	c.Must("snapshot", "restore", right, "-yes")
	c.MustContain(c.ApproveWhenReported("-wait"), "1 adopt")
	if _, goesOn := c.Recovery(); goesOn {
		t.Error("the recovery has not ended")
	}
	awaitStarts(c, "db", "1")
}

// The node of db is lost, and the unpacked copy of its data is missing on the new one.
func TestI11FailedVolumeRestoreKeepsTheServiceWaiting(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "instard.hcl")
	rename := func(name string) {
		text := fmt.Sprintf("node { name = %q }\ncompute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n", name)
		harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	}
	rename("before")
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	c.ApplyDeclarations(lockingWriter(c, "shop", "1", `snapshot_by = "restart"`))
	awaitStarts(c, "shop", "1")
	c.Must("volume", "snapshot", "shop")
	awaitStarts(c, "shop", "1", "1")
	c.Await("the service runs", func() bool { return len(c.Serving()) == 1 })
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file, "-volumes")
	c.LoseMachine()
	rename("after")
	c.Restore(file)
	c.Must("recovery", "approve", "-missing", "-yes")
	c.Must("cluster", "remove", "before", "-wait")

	var name string
	for name = range c.VolumeSnapshots() {
		break
	}
	unpacked, hidden := filepath.Join(c.Dir, "d", "volumes", ".snapshots", "shop", name), filepath.Join(c.Dir, "hidden")
	c.Await("the data is unpacked", func() bool {
		archives, err := os.ReadDir(filepath.Join(c.Dir, "d", "artifacts", core.VolumesDriver))
		return err == nil && len(archives) == 0
	})
	harness.FailOn(t, os.Rename(unpacked, hidden))
	c.MustFail("volume", "restore", "shop", name, "-yes")
	c.Await("the service says that its data is missing", func() bool {
		if alive := c.Births.Alive(); len(alive) > 0 {
			t.Fatalf("I11: %v has started without its data", alive)
		}
		return strings.Contains(c.Must("status"), "its data is missing")
	})

	harness.FailOn(t, os.Rename(hidden, unpacked))
	c.Must("volume", "restore", "shop", name, "-yes")
	c.Await("the service runs with its data", func() bool {
		// missing before the restore
		data, _ := os.ReadFile(filepath.Join(c.Dir, "d", "volumes", "shop", "data", "2", "starts"))
		return string(data) == "1\n1\n"
	})
}

func TestRestoreAfterRotateKeyNamesTheSecrets(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.SetSecretValue("password", "one")
	plain, sealed, key := filepath.Join(c.Dir, "plain.instar"), filepath.Join(c.Dir,
		"sealed.instar"), filepath.Join(c.Dir, "key")
	c.Saved(plain)
	_, private, _ := strings.Cut(c.Must("secret", "recovery-key"), "AGE-SECRET-KEY-")
	harness.FailOn(t, os.WriteFile(key, []byte("AGE-SECRET-KEY-"+strings.Fields(private)[0]+"\n"), 0o600))
	c.Saved(sealed)
	c.Must("secret", "rotate-key")

	for _, args := range [][]string{{plain}, {"file://" + plain}, {sealed, "-without-secrets"}} {
		c.MustContain(c.MustFail(append([]string{"snapshot", "restore", "-yes"}, args...)...), "password",
			"-accept-lost-secrets")
		if _, restored := c.Recovery(); restored {
			t.Fatalf("the refused restore of %v has replaced the state", args)
		}
	}
	c.MustContain(c.Must("snapshot", "restore", "-yes", "-accept-lost-secrets", plain), "secret password is lost")
	c.ApproveWhenReported()
	c.MustContain(c.Must("status"), "secret password is lost")

	c.Must("snapshot", "restore", "-yes", "-recovery-key", key, "file://"+sealed)
	c.ApproveWhenReported()
	if out := c.Must("status"); strings.Contains(out, "is lost") {
		t.Errorf("with the recovery key:\n%s", out)
	}
}

func TestI13RestorePausesSources(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	repository := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(repository.Close)
	spec := core.SourceSpec{URL: repository.URL + "/infra.git", Services: []string{"*"}}
	_, err := c.Node.API.PutSource(t.Context(), client.Write{}, core.DeclaredSource{Name: "prod", Spec: spec})
	harness.FailOn(t, err)
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file)
	c.Must("snapshot", "restore", file, "-yes")
	c.MustContain(c.Must("recovery", "show"), "source prod is paused", "instar source resume prod")
	c.ApproveWhenReported()
	c.Await("the recovery ends", func() bool { _, ok := c.Recovery(); return !ok })
	if view, err := c.Node.API.Source(t.Context(), "prod"); err != nil || view.State != core.SourcePaused {
		t.Errorf("after the recovery the source is %s, %v", view.State, err)
	}
	c.MustContain(c.Must("status"), "source prod is paused since a restore")
	_, err = c.Node.API.ResumeSource(t.Context(), client.Write{}, "prod")
	harness.FailOn(t, err)
	if out := c.Must("status"); strings.Contains(out, "is paused") {
		t.Errorf("after the source was resumed:\n%s", out)
	}
}
