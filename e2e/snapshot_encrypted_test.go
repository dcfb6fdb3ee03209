package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

func TestEncryptedSnapshotFiles(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	file, place := filepath.Join(c.dir, "local.age"), t.TempDir()
	newKey := func(name string) string {
		_, private, _ := strings.Cut(c.must("secret", "recovery-key", "-yes"), "AGE-SECRET-KEY-")
		path := filepath.Join(c.dir, name)
		failOn(t, os.WriteFile(path, []byte("\ufeffAGE-SECRET-KEY-"+strings.Fields(private)[0]+"\r\n"), 0o600))
		return path
	}
	c.setSecretValue("word", "hidden", "db")
	c.applyDiary(diary{name: "db", volume: "data", word: "$WORD", more: `env = { WORD = secret.word }`})
	save := []string{"snapshot", "save", file, "-encrypt", "-volumes", "-artifacts"}
	schedule := []string{"snapshot", "schedule", "set", "daily", "-every", "24h", "-to", place, "-volumes", "-encrypt"}
	c.failsSaying(save, "instar secret recovery-key")
	c.failsSaying(schedule, "instar secret recovery-key")

	former, key := newKey("former"), newKey("key")
	c.failsSaying(save, "lacks data: db/data")
	c.must(schedule...)
	c.awaitOutput("-data.instar.age", "snapshot", "list", "-in", place)
	if out := c.must(save...); strings.Contains(out, "not encrypted") {
		t.Error(out)
	}
	scheduled, err := filepath.Glob(filepath.Join(place, "*.age"))
	failOn(t, err)
	for _, path := range []string{file, scheduled[0]} {
		c.wantExit(2, "-recovery-key FILE", "snapshot", "inspect", path)
		c.wantExit(4, "another recovery key", "snapshot", "verify", path, "-recovery-key", former)
		c.mustContain(c.must("snapshot", "verify", path, "-recovery-key", key), "of 1 service")
	}
	c.mustContain(c.mustFail("snapshot", "drill", "-in", place), "instard has no recovery key")

	c.applyDiary(diary{name: "new", volume: "data", word: "unsaved"})
	c.failsSaying([]string{"snapshot", "save", "-to", place, "-volumes", "-encrypt"}, "-incomplete.instar.age")
	c.mustContain(c.must("snapshot", "prune", "-in", place, "-keep", "1"), "0 deleted")

	data, err := os.ReadFile(file)
	failOn(t, err)
	if !bytes.HasPrefix(data, []byte("age-encryption.org/v1\n")) {
		t.Fatalf("the file begins with %.20q", data)
	}
	failOn(t, os.WriteFile(file+".cut", data[:len(data)-1000], 0o600))
	c.mustContain(c.mustFail("snapshot", "restore", file+".cut", "-yes", "-recovery-key", key), "damaged")

	failOn(t, c.node.Teardown(t.Context()))
	failOn(t, os.RemoveAll(c.node.DataDir()))
	failOn(t, c.node.Start(t.Context()))
	c.must("snapshot", "restore", file, "-yes", "-recovery-key", key, "-empty")
	c.approveWhenReported()
	for _, snapshot := range c.snapshotsOf("db") {
		c.must("volume", "restore", "db", snapshot.Name, "-yes")
	}
	c.mustContain(scriptIn(t, c.node.DataDir(), "cat volumes/db/data/[0-9]*/log"), "hidden\nhidden\n")
}
