package daemon_test

import (
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/soak"
)

// save writes a snapshot of the cluster, and returns its path.
func (m *member) save() string {
	m.Helper()
	saved, err := m.api().SaveSnapshot(m.Context(), client.Write{}, filepath.Dir(m.path), false)
	if err != nil {
		m.Fatal(err)
	}
	return filepath.Join(filepath.Dir(m.path), saved.File.Name)
}

func (m *member) view(node string) (core.MemberView, bool) {
	m.Helper()
	for _, v := range m.status().Members {
		if v.Member.Name == node {
			return v, true
		}
	}
	return core.MemberView{}, false
}

// access creates an API token, and returns its id.
func (m *member) access(name string) string {
	m.Helper()
	made, err := m.api().CreateToken(m.Context(), client.Write{}, client.NewToken{Name: name, Role: core.AccessViewer})
	if err != nil {
		m.Fatal(err)
	}
	return made.Token.ID
}

// A machine that starts a new cluster from a snapshot is its only voter, even if the snapshot has a machine with the
// same name.
func TestRestoreOnAMachineNamedLikeAFormerOne(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	if _, err := all[0].api().DrainNode(t.Context(), client.Write{}, "n2"); err != nil {
		t.Fatal(err)
	}
	if _, err := all[0].api().RemoveMember(t.Context(), client.Write{}, "n3", true); err != nil {
		t.Fatal(err)
	}
	all[0].await("n3 is out", func() bool {
		_, there := all[0].view("n3")
		return !there
	})
	all[0].access("old")
	file := all[0].save()
	for _, name := range []string{"n2", "n3", "n4"} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t, name)
			m.run()
			if _, err := m.api().Restore(t.Context(), client.Write{}, nil, file, false); err != nil {
				t.Fatal(err)
			}
			m.ready()
			awaitVoters(m, 1)
			if r, err := m.api().Recovery(t.Context()); err != nil || r.Tokens != 1 {
				t.Errorf("the recovery reports %d API tokens, want 1, %v", r.Tokens, err)
			}
			v, ok := m.view(name)
			if !ok || v.Member.State != core.MemberActive || v.Member.Drain != nil || v.Member.Role != core.RoleVoter {
				t.Errorf("the node is %+v", v.Member)
			}
			m.stop()
			m.run()
			m.ready()
		})
	}
}

// A restore of a running cluster keeps the current members: a node that joined after the snapshot stays a member, and
// one that left does not return. The same is true for API tokens.
func TestRestoreInPlaceKeepsTheMembers(t *testing.T) {
	t.Parallel()
	all := foundWith(t, 2, 0, calm) // an election would interrupt the restore
	first := all[0]
	revoked := first.access("revoked")
	old := first.save()
	if _, err := first.api().RevokeToken(t.Context(), client.Write{}, revoked); err != nil {
		t.Fatal(err)
	}
	kept := first.access("kept")
	for _, name := range []string{"n2", "n3"} {
		if name == "n2" {
			if _, err := first.api().RemoveMember(t.Context(), client.Write{}, name, true); err != nil {
				t.Fatal(err)
			}
			continue
		}
		m := newMember(t, name)
		m.change = calm
		m.run()
		m.join(first.token(core.JoinTokenRequest{Role: core.RoleVoter, Node: name}))
		all[1] = m
	}
	awaitVoters(first, 2)
	first.await("n2 is out", func() bool {
		_, there := first.view("n2")
		return !there
	})
	leads, _ := leader(all)
	if _, err := leads.api().Restore(t.Context(), client.Write{}, nil, old, false); err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		m.await(m.name+" has the restored state", func() bool {
			status, err := m.api().ClusterStatus(t.Context())
			return err == nil && status.Recovery != nil
		})
	}
	awaitVoters(first, 2)
	tokens, err := first.api().Tokens(t.Context(), client.List{})
	if err != nil || len(tokens.Items) != 1 || tokens.Items[0].ID != kept {
		t.Errorf("the tokens are %+v, want %s alone, %v", tokens.Items, kept, err)
	}
	if v, there := first.view("n2"); there {
		t.Errorf("n2 is back: %+v", v.Member)
	}
	if v, there := first.view("n3"); !there || v.Member.State != core.MemberActive || !v.Reachable {
		t.Errorf("n3 is %+v", v)
	}
}
