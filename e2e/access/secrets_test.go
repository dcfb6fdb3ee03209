package access

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// secretive is a cluster of three voters and a worker without instances. Its service returns its secret in every
// response.
type secretive struct {
	*testing.T
	*harness.Members
	ctx  context.Context
	dir  string // contains all files of the cluster
	file string // the declaration of the service
}

// TestSecretsAreNowhereElse searches for the values of secrets in all files and answers of instar, while the secrets
// change, are rolled back, deleted, and restored from a snapshot, and while nodes fail.
func TestSecretsAreNowhereElse(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.Workers = 1 })
	s := &secretive{T: t, Members: m, ctx: ctx, dir: filepath.Dir(m.Nodes[0].DataDir())}
	s.declare()
	values := []string{"hunter2-0-kestrel", "hunter2-1-plover$", "hunter2-2-${port.http}"}
	s.set("db", values[0]+"\n", "-service", "web")
	s.must("apply", "-yes", s.file)
	s.shows(values[0])
	s.set("db", values[1]+"\r\n")
	s.shows(values[1])
	s.must("rollback", "web")
	s.shows(values[0])

	for _, n := range s.Nodes {
		harness.FailOn(t, n.Kill())
	}
	s.again()
	s.set("db", values[2])
	s.shows(values[2])
	s.await("value 2 to be destroyed", func() bool {
		_, err := s.Nodes[0].CLI(ctx, "secret", "remove", "db", "-value", "2", "-yes")
		return err == nil
	})
	if out, err := s.Nodes[0].CLI(ctx, "rollback", "web", "-to", "2"); err == nil ||
		!strings.Contains(out, "has been destroyed") {
		t.Errorf("back to a value that is destroyed: %v\n%s", err, out)
	}
	s.noisy()
	s.keys(2 + 1)

	key := filepath.Join(t.TempDir(), "recovery.key")
	text, _, _ := strings.Cut(s.must("secret", "recovery-key"), "snapshots now contain")
	harness.FailOn(t, os.WriteFile(key, []byte(text), 0o600))
	snapshot := filepath.Join(s.dir, "one.instar")
	s.must("snapshot", "save", snapshot)
	s.must("debug", "-o", filepath.Join(s.dir, "debug.tar.gz"))
	for _, value := range values {
		s.search(value)
	}
	s.restore(snapshot, key)
	s.shows(values[2])
	for _, value := range values {
		s.search(value)
	}
}

// declare writes the declaration. No instance may run on the worker.
func (s *secretive) declare() {
	s.Helper()
	s.file = filepath.Join(s.dir, "web.hcl")
	text := fmt.Sprintf(`secret "db" {
  services = ["web"]
}
service "web" {
  count = 2
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = "knows ${secret.db}!" }
  mount "secret" {
    secret = "db"
    path   = "run/db"
    mode   = "0400"
  }
  constraint {
    attribute = "node.name"
    operator  = "!="
    value     = "n4"
  }
  health "http" {
    path        = "/"
    interval    = "200ms"
    timeout     = "5s"
    healthy_for = "500ms"
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}
`, harness.Built.Hello)
	harness.FailOn(s.T, os.WriteFile(s.file, []byte(text), 0o600))
}

func (s *secretive) must(args ...string) string {
	s.Helper()
	out, err := s.Nodes[0].CLI(s.ctx, args...)
	if err != nil {
		s.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (s *secretive) await(what string, ok func() bool) {
	s.Helper()
	waittest.Until(s, what, ok)
}

// set sets the value of a secret, and waits for the rollouts that this causes.
func (s *secretive) set(name, value string, more ...string) {
	s.Helper()
	cmd := exec.CommandContext(s.ctx, s.Nodes[0].Binary("instar"), append([]string{"secret", "set", name}, more...)...)
	cmd.Env, cmd.Stdin = s.Nodes[0].Environment(), strings.NewReader(value)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("instar secret set %s: %v\n%s", name, err, out)
	}
}

// shows waits until both instances have only this value, as a variable and as a file.
func (s *secretive) shows(value string) {
	s.Helper()
	s.await("both instances to know the value", func() bool {
		page, err := s.Nodes[0].API.Instances(s.ctx, client.List{Service: "web"})
		if err != nil {
			return false
		}
		knows := 0
		for i := range page.Items {
			v := &page.Items[i]
			if v.Instance.Desired != core.DesiredRun || v.Status == nil || !v.Status.Healthy {
				return false
			}
			resp, err := http.Get("http://" + v.Status.Addresses["http"])
			if err != nil {
				return false
			}
			body, err := io.ReadAll(resp.Body)
			if errors.Join(err, resp.Body.Close()) != nil || !bytes.Contains(body, []byte("knows "+value+"!")) {
				return false
			}
			s.hasFile(v.Instance.ID, v.Instance.Node, value)
			knows++
		}
		return knows == 2
	})
}

// hasFile checks the file of an instance. It must be in memory, and only the instance may read it.
func (s *secretive) hasFile(id, at, value string) {
	s.Helper()
	found, err := filepath.Glob(filepath.Join(s.dir, at, "drivers/targets/compute_*/state/instances", id, "dir/run/db"))
	if err != nil || len(found) != 1 {
		s.Fatalf("the file of %s: %v, %v", id, found, err)
	}
	data, err := os.ReadFile(found[0])
	if errors.Is(err, fs.ErrNotExist) {
		return // it has exited in the meantime
	}
	place, _ := os.Readlink(found[0])
	info, statErr := os.Stat(found[0])
	inMemory := strings.HasPrefix(place, "/run/instar-") || strings.HasPrefix(place, "/dev/shm/instar-")
	if err != nil || statErr != nil || string(data) != value || !inMemory || info.Mode().Perm() != 0o400 {
		s.Errorf("%s leads to %s, %v, with %q; %v", found[0], place, info, data, err)
	}
}

// again starts every node after it was killed.
func (s *secretive) again() {
	s.Helper()
	for i, n := range s.Nodes {
		if err := n.StartAgain(s.ctx); err != nil {
			s.Fatalf("%s: %v", s.Names[i], err)
		}
	}
	harness.FailOn(s.T, errors.Join(s.AwaitVoters(s.ctx, 3), s.AwaitReady(s.ctx)))
}

// noisy runs a service that prints its secret and exits. The log must have its last output without the secret.
func (s *secretive) noisy() {
	s.Helper()
	const value = "a value/that fails & shouts"
	s.set("loud", value, "-service", "noisy")
	file := filepath.Join(s.dir, "noisy.hcl")
	if err := os.WriteFile(file, []byte(`service "noisy" {
  compute "process" { command = ["/bin/sh", "-c", "echo cannot connect with $LOUD; exit 1"] }
  env = { LOUD = secret.loud }
}
`), 0o600); err != nil {
		s.Fatal(err)
	}
	s.must("apply", "-yes", "-detach", file)
	s.await("the failure's last lines", func() bool {
		out := s.must("audit", "list", "-o", "json")
		if strings.Contains(out, value) {
			s.Fatal("the audit log has what the instance has printed of its secret")
		}
		records, err := judge.Read(s.ctx, s.Nodes[0].API) // a failed instance is listed only until it is replaced
		if err != nil {
			return false
		}
		for i := range records {
			for _, op := range records[i].Txn.Ops {
				var st core.InstanceStatus
				if op.Kind != core.KindInstanceStatus || json.Unmarshal(op.Value, &st) != nil || st.Service != "noisy" {
					continue
				}
				if st.Failure != nil && len(st.Failure.Logs) > 0 {
					if line := st.Failure.Logs[0]; line != "cannot connect with (secret loud)" {
						s.Errorf("the log has %q", line)
					}
					return true
				}
			}
		}
		return false
	})
	s.must("service", "delete", "noisy", "-yes")
}

// keys waits until every voter has count keys. The worker must have none.
func (s *secretive) keys(count int) {
	s.Helper()
	s.await(fmt.Sprintf("%d keys at each voter", count), func() bool {
		for i, n := range s.Nodes {
			var ring struct{ Keys []json.RawMessage }
			data, err := os.ReadFile(filepath.Join(n.DataDir(), "identity/secrets.json"))
			if i == 3 {
				if !errors.Is(err, fs.ErrNotExist) {
					s.Fatalf("the worker has keys: %v", err)
				}
				continue
			}
			if err != nil || json.Unmarshal(data, &ring) != nil || len(ring.Keys) != count {
				return false
			}
		}
		return true
	})
}

// search looks for a value in all files, all responses of the API, and the memory of the worker's daemon.
func (s *secretive) search(value string) {
	s.Helper()
	forms := writtenAs(value)
	has := func(where string, data []byte) {
		for what, form := range forms {
			if bytes.Contains(data, form) {
				s.Errorf("%s has the value, %s", where, what)
			}
		}
	}
	err := filepath.WalkDir(s.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() { // otherwise it has been deleted in the meantime
			data, _ := os.ReadFile(path)
			has(path, data)
			has(path+", unpacked", unpacked(s.T, path, data))
		}
		return nil
	})
	harness.FailOn(s.T, err)
	for _, command := range []string{
		"secret list", "secret history db", "service show web", "service history web", "instance list", "status",
		"events", "audit list", "plan " + s.file,
	} {
		out, err := s.Nodes[0].CLI(s.ctx, append(strings.Fields(command), "-o", "json")...)
		if err != nil {
			s.Fatalf("instar %s: %v\n%s", command, err, out)
		}
		has("instar "+command, []byte(out))
	}
	known := false
	s.memory(s.Nodes[3].Pid(), func(data []byte) {
		has("the memory of a node that runs none of the instances", data)
		known = known || bytes.Contains(data, []byte(s.Nodes[3].DataDir()))
	})
	if !known {
		s.Error("the memory of the worker lacks what must be there")
	}
}

// writtenAs returns the forms that a value can have in a file: plain, as a digest, or in base64 at any offset.
func writtenAs(value string) map[string][]byte {
	forms := map[string][]byte{"as it is": []byte(value), "in hexadecimal": []byte(hex.EncodeToString([]byte(value)))}
	for _, end := range []string{"", "\n"} {
		sum := sha256.Sum256([]byte(value + end))
		forms["as a digest"+end] = []byte(hex.EncodeToString(sum[:]))
	}
	for offset := range 3 {
		encoded := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("x", offset) + value))
		// the neighbouring bytes change both ends
		forms[fmt.Sprintf("in base64 at offset %d", offset)] = []byte(encoded[4 : len(encoded)-4])
	}
	return forms
}

// unpacked returns the content of a compressed file, or nil for others.
func unpacked(t *testing.T, path string, data []byte) []byte {
	t.Helper()
	var r io.Reader
	switch {
	case bytes.HasPrefix(data, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		decoder, err := zstd.NewReader(bytes.NewReader(data))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		defer decoder.Close()
		r = decoder
	case bytes.HasPrefix(data, []byte{0x1f, 0x8b}):
		decoder, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		r = decoder
	default:
		return nil
	}
	out, err := io.ReadAll(r)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return out
}

// memory reads the written memory of a process.
func (s *secretive) memory(pid int, part func([]byte)) {
	s.Helper()
	maps, err := os.Open(fmt.Sprintf("/proc/%d/maps", pid))
	harness.FailOn(s.T, err)
	defer func() { _ = maps.Close() }()
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	harness.FailOn(s.T, err)
	defer func() { _ = mem.Close() }()
	for lines := bufio.NewScanner(maps); lines.Scan(); {
		var from, to int64
		var rights string
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s", &from, &to, &rights); err != nil ||
			!strings.HasPrefix(rights, "rw") || to-from > 1<<30 {
			continue
		}
		data := make([]byte, to-from)
		n, _ := mem.ReadAt(data, from) // unmapped memory is skipped
		part(data[:n])
	}
}

// restore deletes all data of the daemons, and restores it from a snapshot.
func (s *secretive) restore(snapshot, key string) {
	s.Helper()
	(&harness.Trio{Members: s.Members, Ctx: s.ctx}).Lose(s.T)
	if out, err := s.Nodes[0].CLI(s.ctx, "snapshot", "restore", "-yes", snapshot); err == nil ||
		!strings.Contains(out, "-recovery-key") {
		s.Errorf("restored without the recovery key: %v\n%s", err, out)
	}
	s.must("snapshot", "restore", "-yes", "-recovery-key", key, snapshot)
	harness.FailOn(s.T, s.Nodes[0].AwaitReady(s.ctx))
	for i, n := range s.Nodes[1:] {
		role := core.RoleVoter
		if i == 2 {
			role = core.RoleWorker
		}
		token, err := s.Nodes[0].API.CreateJoinToken(s.ctx, client.Write{},
			core.JoinTokenRequest{Role: role, Node: s.Names[i+1]})
		harness.FailOn(s.T, err)
		if err := n.Join(s.ctx, token.Text); err != nil {
			s.Fatalf("%s: %v", s.Names[i+1], err)
		}
	}
	s.await("every node to report its instances", func() bool {
		_, err := s.Nodes[0].CLI(s.ctx, "recovery", "approve", "-yes")
		return err == nil
	})
	s.await("the recovery's end", func() bool {
		_, err := s.Nodes[0].API.Recovery(s.ctx)
		return core.IsNotFound(err)
	})
	// The running instances were adopted. A new one must get the value, too.
	page, err := s.Nodes[0].API.Instances(s.ctx, client.List{Service: "web"})
	if err != nil || len(page.Items) == 0 {
		s.Fatalf("%+v, %v", page, err)
	}
	old := page.Items[0].Instance.ID
	s.must("instance", "replace", old, "-wait")
	s.await("another instance in the place of "+old, func() bool {
		_, err := s.Nodes[0].API.Instance(s.ctx, old, 0)
		return core.IsNotFound(err)
	})
}
