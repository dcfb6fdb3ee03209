package backups

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestEncryptedSnapshotFiles(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	file, place := filepath.Join(c.Dir, "local.age"), t.TempDir()
	newKey := func(name string) string {
		_, private, _ := strings.Cut(c.Must("secret", "recovery-key", "-yes"), "AGE-SECRET-KEY-")
		path := filepath.Join(c.Dir, name)
		harness.FailOn(t, os.WriteFile(path, []byte("\ufeffAGE-SECRET-KEY-"+strings.Fields(private)[0]+"\r\n"), 0o600))
		return path
	}
	c.SetSecretValue("word", "hidden", "db")
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "$WORD", More: `env = { WORD = secret.word }`})
	save := []string{"snapshot", "save", file, "-encrypt", "-volumes", "-artifacts"}
	schedule := []string{"snapshot", "schedule", "set", "daily", "-every", "24h", "-to", place, "-volumes", "-encrypt"}
	c.FailsSaying(save, "instar secret recovery-key")
	c.FailsSaying(schedule, "instar secret recovery-key")

	former, key := newKey("former"), newKey("key")
	c.FailsSaying(save, "lacks data: db/data")
	c.Must(schedule...)
	c.AwaitOutput("-data.instar.age", "snapshot", "list", "-in", place)
	if out := c.Must(save...); strings.Contains(out, "not encrypted") {
		t.Error(out)
	}
	scheduled, err := filepath.Glob(filepath.Join(place, "*.age"))
	harness.FailOn(t, err)
	for _, path := range []string{file, scheduled[0]} {
		c.WantExit(2, "-recovery-key FILE", "snapshot", "inspect", path)
		c.WantExit(4, "another recovery key", "snapshot", "verify", path, "-recovery-key", former)
		c.MustContain(c.Must("snapshot", "verify", path, "-recovery-key", key), "of 1 service")
	}
	c.MustContain(c.MustFail("snapshot", "drill", "-in", place), "instard has no recovery key")

	c.ApplyDiary(harness.Diary{Name: "new", Volume: "data", Word: "unsaved"})
	c.FailsSaying([]string{"snapshot", "save", "-to", place, "-volumes", "-encrypt"}, "-incomplete.instar.age")
	c.MustContain(c.Must("snapshot", "prune", "-in", place, "-keep", "1"), "0 deleted")

	data, err := os.ReadFile(file)
	harness.FailOn(t, err)
	if !bytes.HasPrefix(data, []byte("age-encryption.org/v1\n")) {
		t.Fatalf("the file begins with %.20q", data)
	}
	harness.FailOn(t, os.WriteFile(file+".cut", data[:len(data)-1000], 0o600))
	c.MustContain(c.MustFail("snapshot", "restore", file+".cut", "-yes", "-recovery-key", key), "damaged")

	harness.FailOn(t, c.Node.Teardown(t.Context()))
	harness.FailOn(t, os.RemoveAll(c.Node.DataDir()))
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Must("snapshot", "restore", file, "-yes", "-recovery-key", key, "-empty")
	c.ApproveWhenReported()
	for _, snapshot := range c.SnapshotsOf("db") {
		c.Must("volume", "restore", "db", snapshot.Name, "-yes")
	}
	c.MustContain(harness.ScriptIn(t, c.Node.DataDir(), "cat volumes/db/data/[0-9]*/log"), "hidden\nhidden\n")
}
