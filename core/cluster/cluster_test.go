package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// running is a State over a store in memory.
func running(t *testing.T) *state.State {
	t.Helper()
	s := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Run(ctx) }() // ends with ctx
	t.Cleanup(func() { cancel(); <-done })
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// A node that cannot read the stored formats of the cluster is refused.
func TestOldNodesDoNotJoin(t *testing.T) {
	s, c := running(t), &Cluster{now: time.Now}
	secret := make([]byte, 32)
	for level, want := range map[int]core.Code{1: core.CodeUnsupported, 2: ""} {
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: core.Format, Level: 2})
			state.JoinTokens.Put(tx, "t", core.JoinToken{
				Format: core.Format, ID: "t", Secret: core.DigestBytes(secret), Uses: 1,
				Expires: time.Now().Add(time.Hour), Role: core.RoleVoter,
			})
			return c.addMember(tx, &joinRequest{
				Node: "n3", Address: "n3:1", Level: level, Version: "0.9", Token: "t", Secret: secret,
			}, core.Certificate{}, "")
		})
		if core.CodeOf(err) != want {
			t.Errorf("level %d joins a cluster at level 2: %v", level, err)
		}
	}
}

// Revoked certificates are refused. Certificates that are newer than the state of this node are accepted.
func TestRegistry(t *testing.T) {
	s, b := running(t), NewRegistry(nil)
	update := func(m core.Member) (revoked bool) {
		t.Helper()
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.Members.Put(tx, m.Name, m)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		_, revoked = b.update(s.View())
		return revoked
	}
	n2 := core.Member{
		Format: core.Format, Name: "n2", Address: "n2:1", State: core.MemberActive,
		Certificates: []core.Certificate{{Serial: "cn2"}},
	}
	update(core.Member{Format: core.Format, Name: "n1", Address: "n1:1", State: core.MemberActive})
	update(n2)
	if address, ok := b.Resolve("n2"); !ok || address != "n2:1" {
		t.Errorf("n2 is at %q", address)
	}
	for _, serial := range []string{"cn2", "newer"} {
		if err := b.CheckPeer(identity.Peer{Node: "n2", Serial: serial}); err != nil {
			t.Errorf("%s: %v", serial, err)
		}
	}
	n2.State, n2.Certificates = core.MemberRemoved, []core.Certificate{{Serial: "cn2", Revoked: true}}
	if !update(n2) {
		t.Error("nothing was revoked")
	}
	if err := b.CheckPeer(identity.Peer{Node: "n2", Serial: "cn2"}); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("a revoked certificate: %v", err)
	}
	if _, ok := b.Resolve("n2"); ok {
		t.Error("a removed member has an address")
	}
}

func TestAuthorize(t *testing.T) {
	tests := []struct {
		kind core.Kind
		id   string
		ok   bool
	}{
		{core.KindNode, "n2", true},
		{core.KindNode, "n3", false},
		{core.KindDriver, "n2/compute/process", true},
		{core.KindDriver, "n3/compute/process", false},
		{core.KindInstanceStatus, "web-1", true},
		{core.KindInstance, "web-1", false},
		{core.KindService, "web", false},
		{core.KindMember, "n2", false},
		{core.KindCluster, core.ClusterObject, false},
		{core.KindToken, "x", false},
	}
	for _, tt := range tests {
		txn := core.Txn{Meta: core.Meta{Principal: "local:root"}, Ops: []core.Op{{Kind: tt.kind, ID: tt.id}}}
		err := Authorize("n2", &txn)
		if (err == nil) != tt.ok {
			t.Errorf("%s %s: %v", tt.kind, tt.id, err)
		}
		if tt.ok && (txn.Meta.Principal != "agent:n2" || txn.Meta.Origin != "n2") {
			t.Errorf("meta %+v", txn.Meta)
		}
	}
}
