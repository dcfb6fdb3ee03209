package process_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// Every change of an instance's specification or files changes its fingerprint, and nothing else does.
func TestDrift(t *testing.T) {
	n := newNode(t)
	tool := filepath.Join(n.shared, "tool")
	sleep, err := os.ReadFile("/bin/sleep")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(tool, sleep, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		cause  string
		change func(tree, root string) error
	}{
		"a file of the artifact": {"/trees/", func(tree, _ string) error {
			web := filepath.Join(tree, "web")
			return errors.Join(os.Chmod(web, 0o755), os.WriteFile(web, []byte("other"), 0))
		}},
		"a mode in the artifact": {
			"/trees/", func(tree, _ string) error { return os.Chmod(filepath.Join(tree, "web"), 0o777) },
		},
		"a mount": {"the mounted file etc/conf has changed", func(_, root string) error {
			path := filepath.Join(root, "etc", "conf")
			return errors.Join(os.Chmod(path, 0o644), os.WriteFile(path, []byte("other"), 0), os.Chmod(path, 0o444))
		}},
		"a mount replaced by a link": {"the mounted file etc/conf has changed", func(_, root string) error {
			path := filepath.Join(root, "etc", "conf")
			return errors.Join(os.Rename(path, path+"2"), os.Symlink("conf2", path))
		}},
		"the program": {tool + " has changed", func(string, string) error {
			return errors.Join(os.Rename(tool, tool+"2"), os.WriteFile(tool, []byte("new version"), 0o755))
		}},
		"the program removed": {tool + " is missing", func(string, string) error { return os.Remove(tool) }},
	} {
		if err := os.WriteFile(tool+".new", sleep, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(tool+".new", tool); err != nil {
			t.Fatal(err)
		}
		spec := n.spec(tool, "3600")
		spec.Artifact = n.pin(unpackedArtifact(t))
		spec.Mounts = []sdk.Mount{{Path: "etc/conf", Data: []byte("conf")}}
		made := n.create(spec)
		root := filepath.Join(n.req.StateDir, "instances", spec.ID, "dir")
		if err := os.WriteFile(filepath.Join(root, "own-file"), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		n.reopen()
		if got := n.inspect(spec.ID); got.Fingerprint != made.Fingerprint || got.Drift == nil || len(got.Drift.Changes) > 0 {
			t.Errorf("before %s changes the fingerprint is %s, it was %s; drift %+v",
				name, got.Fingerprint, made.Fingerprint, got.Drift)
		}
		if err := c.change(n.treeOf(spec.ID), root); err != nil {
			t.Fatal(err)
		}
		seen := n.inspect(spec.ID)
		changed := seen.Fingerprint
		if changed == made.Fingerprint {
			t.Errorf("after a change of %s the fingerprint is the same", name)
		}
		if d := seen.Drift; len(d.Changes) != 1 || !strings.Contains(d.Changes[0], c.cause) {
			t.Errorf("after a change of %s the causes are %q, want one with %q", name, d.Changes, c.cause)
		}
		n.reopen()
		if again := n.inspect(spec.ID).Fingerprint; again != changed {
			t.Errorf("%s: the fingerprint of the changed instance is %s, and then %s", name, changed, again)
		}
		// A new instance of the same artifact gets the pinned files.
		fresh := n.spec("./web")
		fresh.Artifact = spec.Artifact
		if lines := n.output(fresh); len(lines) != 2 || lines[1] != "hi" {
			t.Errorf("after a change of %s a new instance says %q", name, lines)
		}
		n.destroy(spec.ID, 0)
	}
}

// treeOf returns the path of an instance's unpacked artifact.
func (n *node) treeOf(id string) string {
	n.Helper()
	return filepath.Join(n.req.StateDir, "artifacts", "trees", n.recordOf(id).Tree)
}

// instanceRecord is the part of an instance's record that tests look at.
type instanceRecord struct {
	Tree string `json:"tree"`
	Plan struct {
		Group  string   `json:"group"`
		Limits []string `json:"limits"`
	} `json:"plan"`
}

func (n *node) recordOf(id string) instanceRecord {
	n.Helper()
	var record instanceRecord
	data, err := os.ReadFile(filepath.Join(n.req.StateDir, "instances", id, "instance.json"))
	if err == nil {
		err = json.Unmarshal(data, &record)
	}
	if err != nil {
		n.Fatal(err)
	}
	return record
}

// The end of an instance is not drift, and neither is a program that changes its own command line.
func TestNoDrift(t *testing.T) {
	n := newNode(t)
	spec := n.spec("/bin/sh", "-c", "exec sleep 0.2")
	spec.Resources = sdk.Resources{CPU: 500, Memory: 64 << 20}
	made := n.create(spec)
	n.exited(spec.ID)
	if got := n.inspect(spec.ID).Fingerprint; got != made.Fingerprint {
		t.Errorf("after its end the fingerprint is %s, it was %s", got, made.Fingerprint)
	}
}

// Changed limits of a running instance are drift, if the node supports limits.
func TestLimitDrift(t *testing.T) {
	n := newNode(t)
	spec := n.spec("/bin/sleep", "3600")
	spec.Resources = sdk.Resources{CPU: 500, Memory: 64 << 20}
	made := n.create(spec)
	plan := n.recordOf(spec.ID).Plan
	limited := false
	for _, group := range append(plan.Limits, plan.Group) {
		for name, value := range map[string]string{"memory.max": "max", "cpu.cfs_quota_us": "-1"} {
			if file, err := os.OpenFile(filepath.Join(filepath.Dir(group), name), os.O_WRONLY, 0); err == nil {
				_, err = file.WriteString(value)
				limited = limited || err == nil
				_ = file.Close() // written
			}
		}
	}
	if limited != (n.inspect(spec.ID).Fingerprint != made.Fingerprint) ||
		limited != strings.HasPrefix(n.health().Attributes["cgroup"], "yes") {
		t.Errorf("a limit was changed (%v), and the fingerprint is %s and was %s",
			limited, n.inspect(spec.ID).Fingerprint, made.Fingerprint)
	}
}

// A secret file that was deleted from memory is drift, also for an instance of a version that has no list of them.
func TestMissingSecretIsDrift(t *testing.T) {
	for name, hasList := range map[string]bool{"this version": true, "an older version": false} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			spec := n.spec("/bin/sleep", "3600")
			spec.Mounts = []sdk.Mount{
				{Path: "conf", Data: []byte("conf")},
				{Path: "etc/first", Data: []byte("1"), Secret: true},
				{Path: "etc/key", Data: []byte("2"), Secret: true},
			}
			made := n.create(spec)
			dir := filepath.Join(n.req.StateDir, "instances", spec.ID)
			if !hasList {
				if err := os.RemoveAll(filepath.Join(dir, "secrets.json")); err != nil {
					t.Fatal(err)
				}
			}
			n.reopen()
			if seen := n.inspect(spec.ID); seen.Fingerprint != made.Fingerprint {
				t.Errorf("it has drifted already: %+v", seen.Drift)
			}
			file, err := os.Readlink(filepath.Join(dir, "dir", "etc", "key"))
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(os.Chmod(filepath.Dir(file), 0o700), os.Remove(file)); err != nil {
				t.Fatal(err)
			}
			want := "the secret file etc/key is missing"
			if !hasList {
				want = "a secret file is missing"
			}
			for range 2 {
				seen := n.inspect(spec.ID)
				if seen.Fingerprint == made.Fingerprint || !slices.Equal(seen.Drift.Changes, []string{want}) {
					t.Errorf("the drift is %+v, want %q", seen.Drift, want)
				}
				n.reopen()
			}
		})
	}
}

// The driver itself removes the secret files of an instance that has ended.
func TestSecretsOfAnEndedInstanceAreNoDrift(t *testing.T) {
	n := newNode(t)
	spec := n.spec("/bin/sleep", "0.2")
	spec.Mounts = []sdk.Mount{{Path: "key", Data: []byte("1"), Secret: true}}
	for seen := n.create(spec); seen.State != sdk.StateExited && !t.Failed(); {
		seen = n.inspect(spec.ID)
		if len(seen.Drift.Changes) > 0 {
			t.Errorf("in the state %s: %q", seen.State, seen.Drift.Changes)
		}
	}
}
