package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
)

// openDirectory creates a directory to which the users of instances can write.
func openDirectory(t *testing.T, parent, pattern string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, pattern) //nolint:usetesting // other users cannot enter t.TempDir
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	harness.FailOn(t, os.Chmod(dir, 0o777))
	return dir
}

// allowingCluster runs a node that lets services use all directories.
func allowingCluster(t *testing.T) *harness.Cluster {
	t.Helper()
	config := filepath.Join(t.TempDir(), "instard.hcl")
	text := "node { name = \"n1\" }\ncompute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n" +
		"volumes { allow = [\"/\"] }\n"
	harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	return harness.StartCluster(t, node.Options{Config: config}, func(string) {})
}

// A service waits for the disk of its source. The disk is a directory in /dev/shm, and a symbolic link mounts it.
func TestSourceWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	disk, source := openDirectory(t, "/dev/shm", "instar-"), filepath.Join(openDirectory(t, "/var/tmp", "instar-"), "disk")
	harness.FailOn(t, os.Symlink(disk, source))
	harness.FailOn(t, os.WriteFile(filepath.Join(disk, "log"), nil, 0o600))
	harness.FailOn(t, os.Chmod(filepath.Join(disk, "log"), 0o666)) // each instance has another user
	c := allowingCluster(t)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one", InVolume: fmt.Sprintf("source = %q", source)})
	c.Must("service", "scale", "db", "0", "-wait")

	harness.FailOn(t, os.Remove(source))
	harness.FailOn(t, os.Mkdir(source, 0o700))
	harness.FailOn(t, os.Chmod(source, 0o777))
	c.Must("service", "scale", "db", "1")
	c.Await("status says that the disk is missing", func() bool {
		if _, err := os.Stat(filepath.Join(source, "log")); err == nil {
			t.Fatal("the service has started without its disk")
		}
		_, out := c.Instar("status")
		return strings.Contains(out, "it was on the file system at /dev/shm")
	})

	harness.FailOn(t, os.Remove(source))
	harness.FailOn(t, os.Symlink(disk, source))
	c.Await("the service starts with its data", func() bool {
		data, _ := os.ReadFile(filepath.Join(disk, "log")) // an error is no match
		return string(data) == "one\none\n"
	})
}

// A service gets neither the source of another one nor the files of instard, however it writes the path.
func TestSourcesOfOthersAreRefused(t *testing.T) {
	t.Parallel()
	srv := openDirectory(t, "", "instar-")
	money, link := openDirectory(t, srv, "money"), filepath.Join(srv, "link")
	harness.FailOn(t, os.Symlink(money, link))
	c := allowingCluster(t)
	c.ApplyDiary(harness.Diary{Name: "money", Volume: "data", Word: "money", InVolume: fmt.Sprintf("source = %q", money)})
	for i, test := range []struct{ command, source, want string }{
		{"plan", money, "the source of volume money/data"},
		{"plan", srv, "the source of volume money/data"},
		{"apply", link, "the source of volume money/data"},
		{"apply", c.Node.DataDir(), "belongs to instard"},
	} {
		d := harness.Diary{
			Name: fmt.Sprint("blog", i), Volume: "data", Word: "blog", InVolume: fmt.Sprintf("source = %q", test.source),
		}
		args := []string{test.command, d.Write(t, c.Dir)}
		if test.command == "apply" {
			args = append(args, "-yes")
		}
		c.FailsSaying(args, test.want)
	}
	if data, err := os.ReadFile(filepath.Join(money, "log")); string(data) != "money\n" {
		t.Errorf("the directory of money has %q, %v", data, err)
	}
}
