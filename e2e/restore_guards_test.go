package e2e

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
	"github.com/instarhq/instar/e2e/node"
)

// lockingWriter declares a service that locks its volume, and appends a line to the file "starts" in it: its version,
// or "twice" if another process has the lock. volume has further attributes of the volume.
func (c *cluster) lockingWriter(name, version, volume string) string {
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
`, name, built.hello, c.births.url, script, version, volume)
}

func (c *cluster) applyDeclarations(text string) {
	c.Helper()
	file := filepath.Join(c.dir, "declarations.hcl")
	failOn(c.T, os.WriteFile(file, []byte(text), 0o600))
	c.must("apply", "-yes", file)
}

// awaitStarts waits for as many lines of a lockingWriter as are wanted, and compares them.
func (c *cluster) awaitStarts(service string, want ...string) {
	c.Helper()
	var lines []string
	c.await(fmt.Sprintf("%d starts of %s", len(want), service), func() bool {
		// missing before the first start
		data, _ := os.ReadFile(filepath.Join(c.dir, "d", "volumes", service, "data", "1", "starts"))
		lines = strings.Fields(string(data))
		return len(lines) >= len(want)
	})
	if strings.Join(lines, " ") != strings.Join(want, " ") {
		c.Fatalf("I11: the starts of %s are %q, want %q", service, lines, want)
	}
}

// approveWhenReported approves the recovery when every target has reported its instances, and returns the output.
func (c *cluster) approveWhenReported(flags ...string) string {
	c.Helper()
	c.await("every target has reported", func() bool {
		view, ok := c.recovery()
		return ok && len(view.Silent) == 0
	})
	return c.must(append([]string{"recovery", "approve", "-yes"}, flags...)...)
}

func (c *cluster) mustContain(out string, parts ...string) {
	c.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			c.Errorf("%q is not in:\n%s", part, out)
		}
	}
}

// mustFail runs a command that must end with exit code 1, and returns its output.
func (c *cluster) mustFail(args ...string) string {
	c.Helper()
	code, out := c.instar(args...)
	if code != 1 {
		c.Fatalf("instar %s: exit code %d, want 1\n%s", strings.Join(args, " "), code, out)
	}
	return out
}

// After a restore, db runs in a revision that the snapshot lacks, and the snapshot lacks the whole service late.
func TestI11RestoreNeverStartsASecondWriter(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.applyDeclarations(c.lockingWriter("db", "1", ""))
	c.awaitStarts("db", "1")
	file := filepath.Join(c.dir, "one.instar")
	c.saved(file)
	c.applyDeclarations(c.lockingWriter("db", "2", "") + c.lockingWriter("late", "1", ""))
	c.awaitStarts("db", "1", "2")
	c.awaitStarts("late", "1")

	c.must("snapshot", "restore", file, "-yes")
	shown := c.approveWhenReported()
	c.awaitStarts("db", "1", "2", "1")
	c.mustContain(shown, "stopped first, because the service must run once: db-")
	c.await("the recovery ends", func() bool { _, ok := c.recovery(); return !ok })
	c.mustContain(c.must("status"), "service late has running instances that are unknown")
	c.mustContain(c.must("instance", "list", "late"), "late-", "unknown")

	declarations := filepath.Join(c.dir, "late.hcl")
	failOn(t, os.WriteFile(declarations, []byte(c.lockingWriter("late", "2", "")), 0o600))
	c.must("apply", "-yes", "-detach", declarations)
	c.await("the new instance waits", func() bool {
		return strings.Contains(c.must("instance", "list", "late"), "is not created yet")
	})
	c.awaitStarts("late", "1")
	c.must("recovery", "approve", "-destroy-unknown", "-yes", "-wait")
	if out := c.must("status"); strings.Contains(out, "are unknown") {
		t.Errorf("an instance is still unknown:\n%s", out)
	}
	c.awaitStarts("late", "1", "2")
}

// Whatever names the approval also says what to do after a wrong restore, and that works.
func TestWrongRestoreIsReplacedByAnother(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	wrong, right := filepath.Join(c.dir, "wrong.instar"), filepath.Join(c.dir, "right.instar")
	c.saved(wrong)
	c.applyDeclarations(c.lockingWriter("db", "1", ""))
	c.saved(right)

	advice := []string{"cannot be undone", "instar snapshot restore FILE"}
	c.mustContain(c.must("snapshot", "restore", wrong, "-yes"), advice...)
	c.mustContain(c.must("recovery", "show"), advice...)
	c.mustContain(c.mustFail("service", "scale", "db", "0"), advice...)
	_, status := c.instar("status")
	c.mustContain(status, advice...)

	c.must("snapshot", "restore", right, "-yes")
	c.mustContain(c.approveWhenReported("-wait"), "1 adopt")
	if _, goesOn := c.recovery(); goesOn {
		t.Error("the recovery has not ended")
	}
	c.awaitStarts("db", "1")
}

// The node of db is lost, and the unpacked copy of its data is missing on the new one.
func TestI11FailedVolumeRestoreKeepsTheServiceWaiting(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "instard.hcl")
	rename := func(name string) {
		text := fmt.Sprintf("node { name = %q }\ncompute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n", name)
		failOn(t, os.WriteFile(config, []byte(text), 0o600))
	}
	rename("before")
	c := startCluster(t, node.Options{Config: config}, func(string) {})
	c.applyDeclarations(c.lockingWriter("shop", "1", `snapshot_by = "restart"`))
	c.awaitStarts("shop", "1")
	c.must("volume", "snapshot", "shop")
	c.awaitStarts("shop", "1", "1")
	c.await("the service runs", func() bool { return len(c.serving()) == 1 })
	file := filepath.Join(c.dir, "one.instar")
	c.saved(file, "-volumes")
	c.loseMachine()
	rename("after")
	c.restore(file)
	c.must("recovery", "approve", "-missing", "-yes")
	c.must("cluster", "remove", "before", "-wait")

	var name string
	for name = range c.volumeSnapshots() {
		break
	}
	unpacked, hidden := filepath.Join(c.dir, "d", "volumes", ".snapshots", "shop", name), filepath.Join(c.dir, "hidden")
	c.await("the data is unpacked", func() bool {
		archives, err := os.ReadDir(filepath.Join(c.dir, "d", "artifacts", core.VolumesDriver))
		return err == nil && len(archives) == 0
	})
	failOn(t, os.Rename(unpacked, hidden))
	c.mustFail("volume", "restore", "shop", name, "-yes")
	c.await("the service says that its data is missing", func() bool {
		if alive := c.births.alive(); len(alive) > 0 {
			t.Fatalf("I11: %v has started without its data", alive)
		}
		return strings.Contains(c.must("status"), "its data is missing")
	})

	failOn(t, os.Rename(hidden, unpacked))
	c.must("volume", "restore", "shop", name, "-yes")
	c.await("the service runs with its data", func() bool {
		// missing before the restore
		data, _ := os.ReadFile(filepath.Join(c.dir, "d", "volumes", "shop", "data", "2", "starts"))
		return string(data) == "1\n1\n"
	})
}

func (c *cluster) setSecretValue(name, value string, services ...string) {
	c.Helper()
	_, err := c.node.API.SetSecret(c.Context(), client.Write{}, name, core.NewSecretValue{
		Value: []byte(value), Services: services,
	})
	failOn(c.T, err)
}

func TestRestoreAfterRotateKeyNamesTheSecrets(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.setSecretValue("password", "one")
	plain, sealed, key := filepath.Join(c.dir, "plain.instar"), filepath.Join(c.dir,
		"sealed.instar"), filepath.Join(c.dir, "key")
	c.saved(plain)
	_, private, _ := strings.Cut(c.must("secret", "recovery-key"), "AGE-SECRET-KEY-")
	failOn(t, os.WriteFile(key, []byte("AGE-SECRET-KEY-"+strings.Fields(private)[0]+"\n"), 0o600))
	c.saved(sealed)
	c.must("secret", "rotate-key")

	for _, args := range [][]string{{plain}, {"file://" + plain}, {sealed, "-without-secrets"}} {
		c.mustContain(c.mustFail(append([]string{"snapshot", "restore", "-yes"}, args...)...), "password",
			"-accept-lost-secrets")
		if _, restored := c.recovery(); restored {
			t.Fatalf("the refused restore of %v has replaced the state", args)
		}
	}
	c.mustContain(c.must("snapshot", "restore", "-yes", "-accept-lost-secrets", plain), "secret password is lost")
	c.approveWhenReported()
	c.mustContain(c.must("status"), "secret password is lost")

	c.must("snapshot", "restore", "-yes", "-recovery-key", key, "file://"+sealed)
	c.approveWhenReported()
	if out := c.must("status"); strings.Contains(out, "is lost") {
		t.Errorf("with the recovery key:\n%s", out)
	}
}

func TestI13RestorePausesSources(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	repository := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(repository.Close)
	spec := core.SourceSpec{URL: repository.URL + "/infra.git", Services: []string{"*"}}
	_, err := c.node.API.PutSource(t.Context(), client.Write{}, core.DeclaredSource{Name: "prod", Spec: spec})
	failOn(t, err)
	file := filepath.Join(c.dir, "one.instar")
	c.saved(file)
	c.must("snapshot", "restore", file, "-yes")
	c.mustContain(c.must("recovery", "show"), "source prod is paused", "instar source resume prod")
	c.approveWhenReported()
	c.await("the recovery ends", func() bool { _, ok := c.recovery(); return !ok })
	if view, err := c.node.API.Source(t.Context(), "prod"); err != nil || view.State != core.SourcePaused {
		t.Errorf("after the recovery the source is %s, %v", view.State, err)
	}
	c.mustContain(c.must("status"), "source prod is paused since a restore")
	_, err = c.node.API.ResumeSource(t.Context(), client.Write{}, "prod")
	failOn(t, err)
	if out := c.must("status"); strings.Contains(out, "is paused") {
		t.Errorf("after the source was resumed:\n%s", out)
	}
}
