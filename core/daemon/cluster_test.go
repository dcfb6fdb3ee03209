package daemon_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/e2e/soak"
)

// Three nodes: each accepts writes, each can be restarted while the others continue, and all have the same state.
func TestClusterOfThree(t *testing.T) {
	t.Parallel()
	all := found(t, 3, 0)
	s := all[1].status()
	if s.Tolerates != 1 || s.Quorum != 2 || len(s.Members) != 3 || len(s.Risks) != 0 {
		t.Errorf("status %+v", s)
	}
	for _, m := range s.Members {
		if !m.Reachable || m.Replica == nil || !m.Replica.CA || m.Expires.IsZero() {
			t.Errorf("member %+v", m)
		}
	}
	for i, m := range all {
		for _, other := range all {
			other.write()
		}
		m.stop()
		for _, other := range all {
			if other != m {
				other.write()
			}
		}
		m.run()
		m.ready()
		if s := m.status(); s.Leader == "" || len(s.Members) != 3 {
			t.Errorf("after restart %d: %+v", i, s)
		}
	}
	read := func(m *member) int {
		tokens, err := m.api().JoinTokens(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(tokens)
	}
	for _, m := range all {
		m.await(m.name+" has everything", func() bool { return read(m) == 15 })
	}
}

// A node can read a write immediately after it has accepted it, whichever node leads.
func TestOwnWritesAreReadable(t *testing.T) {
	t.Parallel()
	all := found(t, 3, 0)
	for range 10 {
		for _, m := range all {
			made, err := m.api().CreateJoinToken(t.Context(), client.Write{}, core.JoinTokenRequest{})
			if err != nil {
				t.Fatal(err)
			}
			tokens, err := m.api().JoinTokens(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if !slices.ContainsFunc(tokens, func(x core.JoinToken) bool { return x.ID == made.Token.ID }) {
				t.Errorf("%s does not have its own last write", m.name)
			}
		}
	}
}

// Unauthorized nodes cannot join. The answer has the reason.
func TestRefusedJoins(t *testing.T) {
	t.Parallel()
	all := found(t, 1, 1)
	other := newMember(t, "other")
	other.run()
	if _, err := other.api().ClusterInit(t.Context(), client.Write{}, "other"); err != nil {
		t.Fatal(err)
	}
	other.ready()
	first := all[0]
	guest := newMember(t, "guest")
	guest.run()

	once := first.token(core.JoinTokenRequest{Node: "n3"})
	if e := guest.refused(once, core.CodeDenied); !strings.Contains(e.Message, `only for node "n3"`) {
		t.Errorf("another's token: %v", e)
	}
	revoked := first.token(core.JoinTokenRequest{})
	tokens, err := first.api().JoinTokens(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := first.api().RevokeJoinToken(t.Context(), client.Write{}, tokens[len(tokens)-1].ID); err != nil {
		t.Fatal(err)
	}
	guest.refused(revoked, core.CodeDenied)
	expired := first.token(core.JoinTokenRequest{Expires: core.Duration(time.Millisecond)})
	guest.refused(expired, core.CodeDenied)
	guest.refused(once[:len(once)-4], core.CodeInvalid)
	// A token of another cluster with the address of this one: the CA differs.
	foreign, err := token.ParseJoin(other.token(core.JoinTokenRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	own, err := token.ParseJoin(first.token(core.JoinTokenRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	foreign.Addresses = own.Addresses
	if e := guest.refused(text(t, foreign), core.CodeDenied); !strings.Contains(e.Message, "another cluster") {
		t.Errorf("another cluster's token: %v", e)
	}
	foreign.CA = own.CA // the same with the CA of this cluster: the secret is wrong
	guest.refused(text(t, foreign), core.CodeDenied)
	twin := newMember(t, "n2")
	twin.run()
	if e := twin.refused(first.token(core.JoinTokenRequest{}), core.CodeConflict); !strings.Contains(e.Hint,
		"instar cluster remove n2") {
		t.Errorf("a name that is taken: %v, hint %q", e, e.Hint)
	}
	right, err := token.ParseJoin(first.token(core.JoinTokenRequest{Role: core.RoleWorker}))
	if err != nil {
		t.Fatal(err)
	}
	right.Addresses = []string{all[1].address} // any member accepts joins, also a worker
	guest.join(text(t, right))
}

func text(t *testing.T, j token.Join) string {
	t.Helper()
	out, err := j.Text()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// A worker has the complete state, but does not vote, and its root user is not an administrator of the cluster.
func TestWorker(t *testing.T) {
	t.Parallel()
	all := found(t, 1, 1)
	worker := all[1]
	s := worker.status()
	if s.Voters != 1 || len(s.Members) != 2 {
		t.Errorf("status %+v", s)
	}
	for _, m := range s.Members {
		if m.Replica == nil || m.Replica.CA != (m.Member.Name == "n1") {
			t.Errorf("%s has the CA's key: %+v", m.Member.Name, m.Replica)
		}
	}
	_, err := worker.api().CreateJoinToken(t.Context(), client.Write{}, core.JoinTokenRequest{})
	wantCode(t, err, core.CodeDenied)
	worker.stop()
	all[0].write()
	worker.run()
	worker.ready()
}

// The leader leaves: another node leads, the certificate is not valid any more, and the machine can join again as a new
// node.
func TestLeaderLeaves(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	old, rest := leader(all)
	if _, err := old.api().ClusterLeave(t.Context(), client.Write{Reason: "test"}, false); err != nil {
		t.Fatal(err)
	}
	if err := old.end(); !errors.Is(err, daemon.ErrLeft) {
		t.Errorf("the node ended with %v", err)
	}
	awaitVoters(rest[0], 2)
	for _, m := range rest {
		m.write()
	}
	d, err := daemon.New(old.config())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Start(t.Context()); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("the directory of a node that has left was opened: %v", err)
	}
	if err := os.RemoveAll(old.path); err != nil {
		t.Fatal(err)
	}
	old.run()
	old.join(rest[0].token(core.JoinTokenRequest{}))
	awaitVoters(rest[0], 3)
}

// A node that was removed while it was disconnected cannot return with its old data.
func TestRemovedNodeIsOut(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	first, rest := leader(all)
	gone := rest[0]
	if _, err := rest[1].api().RemoveMember(t.Context(), client.Write{}, gone.name,
		false); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("a node that lives was removed: %v", err)
	}
	gone.stop()
	if _, err := rest[1].api().RemoveMember(t.Context(), client.Write{}, gone.name, true); err != nil {
		t.Fatal(err)
	}
	awaitVoters(first, 2)
	before := first.status().Seq
	gone.run()
	first.write()
	for range 20 {
		health, err := gone.api().Health(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if health.Ready || health.Seq > before {
			t.Fatalf("a removed node follows: %+v", health)
		}
		first.write()
	}
	gone.stop()
	if err := os.RemoveAll(gone.path); err != nil {
		t.Fatal(err)
	}
	gone.run()
	gone.join(first.token(core.JoinTokenRequest{}))
	awaitVoters(first, 3)
}

// The last voters cannot leave.
func TestQuorumIsKept(t *testing.T) {
	t.Parallel()
	all := found(t, 2, 1)
	first, rest := leader(all)
	other := rest[0]
	if other.name == "n3" {
		other = rest[1]
	}
	if _, err := first.api().RemoveMember(t.Context(), client.Write{}, first.name,
		true); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("a leader removed itself: %v", err)
	}
	if _, err := other.api().ClusterLeave(t.Context(), client.Write{}, false); err != nil {
		t.Fatal(err)
	}
	if err := other.end(); !errors.Is(err, daemon.ErrLeft) {
		t.Errorf("the node ended with %v", err)
	}
	awaitVoters(first, 1)
	if _, err := first.api().ClusterLeave(t.Context(), client.Write{}, false); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("the last voter left: %v", err)
	}
	first.write()
}

// The address of one node changes, and then the addresses of all. They find each other again.
func TestAddressChanges(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	first, rest := leader(all)
	moved := rest[0]
	moved.stop()
	moved.address = "127.0.0.2:0"
	moved.run()
	moved.ready()
	first.await("the new address is known", func() bool {
		for _, m := range first.status().Members {
			if m.Member.Name == moved.name {
				return m.Member.Address == moved.address && m.Reachable
			}
		}
		return false
	})
	moved.write()

	// All addresses change at the same time. The configuration of two nodes has one correct address.
	for _, m := range all {
		m.stop()
	}
	for i, m := range all {
		m.address = "127.0.0.3:0"
		if i > 0 {
			m.change = func(c *daemon.Config) { c.Membership.Peers = []string{all[0].address} }
		}
		m.run()
	}
	for _, m := range all {
		m.write()
	}
	first.await("all new addresses are known", func() bool {
		status, err := first.api().ClusterStatus(first.Context())
		known := 0
		for i := range status.Members {
			for _, m := range all {
				if status.Members[i].Member.Name == m.name && status.Members[i].Member.Address == m.address {
					known++
				}
			}
		}
		return err == nil && known == len(all)
	})
}

// The data directory of a single node becomes the first node of a cluster, with its complete state.
func TestAdoptsASingleNode(t *testing.T) {
	t.Parallel()
	m := newMember(t, "n1")
	m.change = func(c *daemon.Config) { c.Membership, c.Cluster = nil, "old" }
	d, err := daemon.New(m.config())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	before, err := m.api().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	m.change = nil
	m.run()
	m.ready() // still a single node
	joined, err := m.api().ClusterInit(t.Context(), client.Write{}, "")
	if err != nil || joined.Cluster != "old" || joined.Node != "n1" {
		t.Fatalf("%+v, %v", joined, err)
	}
	if _, err := m.api().ClusterInit(t.Context(), client.Write{}, ""); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("a second init: %v", err)
	}
	second := newMember(t, "n2")
	second.run()
	second.join(m.token(core.JoinTokenRequest{}))
	awaitVoters(m, 2)
	after, err := second.api().Status(t.Context())
	if err != nil || after.Origin != before.Origin {
		t.Errorf("origin %q before, %q after (%v)", before.Origin, after.Origin, err)
	}
	m.stop()
	m.run()
	m.ready()
}

// Two of three nodes are permanently lost. The third continues alone with a new generation, and other nodes join again.
func TestRecoverFromLostQuorum(t *testing.T) {
	t.Parallel()
	all := found(t, 3, 0)
	all[2].write()
	survivor := all[2]
	want := survivor.status()
	survivor.await("the survivor has everything", func() bool { return survivor.status().Seq >= want.Seq })
	for _, m := range all {
		m.stop()
	}
	r, err := daemon.Recover(t.Context(), survivor.path, core.Meta{Principal: "local:test", Reason: "test"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(r.Former, "n1") || !slices.Contains(r.Former, "n2") || r.Node != "n3" {
		t.Errorf("recovered %+v", r)
	}
	survivor.run()
	survivor.ready()
	awaitVoters(survivor, 1)
	s := survivor.status()
	if len(s.Members) != 1 || !strings.Contains(s.Origin, "/2.") {
		t.Errorf("status %+v", s)
	}
	all[0].run() // returns with its old data
	survivor.write()
	if health, err := all[0].api().Health(t.Context()); err != nil || health.Ready {
		t.Errorf("a lost voter is back in: %+v, %v", health, err)
	}
	all[0].stop()
	if err := os.RemoveAll(all[0].path); err != nil {
		t.Fatal(err)
	}
	all[0].run()
	all[0].join(survivor.token(core.JoinTokenRequest{}))
	awaitVoters(survivor, 2)
}

// Five voters continue without two of them.
func TestFiveVoters(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	all := found(t, 5, 0)
	first, rest := leader(all)
	first.stop()
	rest[0].stop()
	for _, m := range rest[1:] {
		m.write()
	}
	s := rest[1].status()
	if s.Voters != 5 || s.Tolerates != 0 || len(s.Risks) == 0 || s.Risks[0].Severity != core.SeverityCritical {
		t.Errorf("status %+v", s)
	}
}

// Seven voters and a dozen workers: three voters fail, one of them the leader. The others accept writes, and all
// remaining nodes have these writes.
func TestSevenVotersAndADozenWorkers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	all := found(t, 7, 12)
	first, _ := leader(all)
	left := slices.DeleteFunc(slices.Clone(all), func(m *member) bool { return m == first || m == all[5] || m == all[6] })
	if first == all[5] || first == all[6] {
		left = slices.DeleteFunc(left, func(m *member) bool { return m == all[4] })
	}
	for _, m := range all {
		if !slices.Contains(left, m) {
			m.stop()
		}
	}
	for _, m := range left[:4] {
		m.write()
	}
	for _, m := range left {
		m.await(m.name+" has what the voters have written", func() bool {
			tokens, err := m.api().JoinTokens(t.Context())
			return err == nil && len(tokens) == 4 // the tokens of the joined members are used up
		})
	}
	s := left[0].status()
	if s.Voters != 7 || s.Tolerates != 0 || len(s.Members) != 19 || len(s.Risks) == 0 ||
		s.Risks[0].Severity != core.SeverityCritical {
		t.Errorf("status %+v", s)
	}
}

// A machine becomes a member with a token in a file, without any command.
func TestJoinTokenFile(t *testing.T) {
	t.Parallel()
	all := found(t, 1, 0)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(all[0].token(core.JoinTokenRequest{Role: core.RoleWorker})+"\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	m := newMember(t, "n2")
	m.change = func(c *daemon.Config) { c.Membership.JoinTokenFile = file }
	m.run()
	m.ready()
	m.stop()
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	m.run() // it is already a member
	m.ready()
}
