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
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/e2e/soak"
)

// A machine with a wrong address does not become a member, and can join with the same token after the correction.
func TestJoinWithAnUnreachableAddress(t *testing.T) {
	t.Parallel()
	first := found(t, 1, 0)[0]
	once := first.token(core.JoinTokenRequest{Node: "n2", Role: core.RoleWorker})
	guest, wrong := newMember(t, "n2"), freeAddress(t)
	listen := guest.address
	guest.change = func(c *daemon.Config) { c.Membership.Advertise = wrong }
	guest.run()
	if e := guest.refused(once, core.CodeInvalid); !strings.Contains(e.Message,
		`the leader n1 cannot reach node "n2" at `+wrong) {
		t.Errorf("refusal: %v", e)
	}
	guest.stop()
	guest.change, guest.address = nil, listen
	guest.run()
	guest.join(once)
}

// The token is older than the removal, so it has the address of the lost machine.
func TestReplacementAtTheSameAddress(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	first, rest := leader(all)
	lost, old := rest[0], first.token(core.JoinTokenRequest{})
	lost.stop()
	fresh := newMember(t, "n4")
	fresh.address = lost.address
	fresh.run()
	if e := fresh.refused(old, core.CodeConflict); !strings.Contains(e.Hint, "instar cluster remove "+lost.name) {
		t.Errorf("before the removal: %v", e)
	}
	if _, err := first.api().RemoveMember(t.Context(), client.Write{}, lost.name, true); err != nil {
		t.Fatal(err)
	}
	first.await("the lost node is removed", func() bool { return len(first.status().Members) == 2 })
	fresh.join(old)
}

func TestCopyOfARunningNodeDoesNotStart(t *testing.T) {
	soak.Again(t)
	t.Parallel()
	original := found(t, 1, 1)[1]
	original.stop()
	clone := newMember(t, original.name)
	if err := os.CopyFS(clone.path, os.DirFS(original.path)); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(clone.path, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Stat(original.path + strings.TrimPrefix(path, clone.path))
		if err != nil {
			return err
		}
		return os.Chmod(path, info.Mode().Perm())
	})
	if err != nil {
		t.Fatal(err)
	}
	original.run()
	original.ready()
	d, err := daemon.New(clone.config())
	if err != nil {
		t.Fatal(err)
	}
	if err = d.Start(t.Context()); err == nil ||
		!strings.Contains(err.Error(), `node "n2" is already running at `+original.address) {
		t.Errorf("the start of the copy: %v", err)
	}
	_ = d.Close() // the error of the start is checked

	original.stop()
	d, err = daemon.New(clone.config())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Start(t.Context()); !errors.Is(err, datadir.ErrClone) {
		t.Fatalf("the start of the copy while the original reboots: %v", errors.Join(err, d.Close()))
	}

	clone.allowClone() // now the node moves
	clone.run()
	clone.ready()
	if testing.Short() {
		return
	}

	// The store of the original has missed that.
	original.run()
	if err := original.end(); !errors.Is(err, datadir.ErrClone) {
		t.Fatalf("the original beside its successor: %v", err)
	}
	clone.stop()
	original.allowClone()
	original.run()
	original.ready()
}

func (m *member) allowClone() {
	m.Helper()
	if err := os.Remove(filepath.Join(m.path, "refused-clone")); err != nil {
		m.Fatal(err)
	}
}

// All addresses change. The last member knows only a follower, whose store has the leader's new address by then.
func TestLastMemberMovesAndKnowsAFollower(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	for _, m := range all {
		m.stop()
		m.address = "127.0.0.3:0"
	}
	all[0].run()
	all[1].change = func(c *daemon.Config) { c.Membership.Peers = []string{all[0].address} }
	all[1].run()
	for _, m := range all[:2] {
		m.await("the store has both addresses", func() bool {
			record, err := cluster.LoadRecord(m.path)
			return err == nil && record.Peers["n1"] == all[0].address && record.Peers["n2"] == all[1].address
		})
	}

	_, followers := leader(all[:2])
	all[2].change = func(c *daemon.Config) { c.Membership.Peers = []string{followers[0].address} }
	all[2].run()
	all[2].ready()
	all[2].write()
}

// expireCertificate gives a stopped voter a certificate that has expired.
func (m *member) expireCertificate() {
	m.Helper()
	dir := cluster.IdentityDir(m.path)
	authority, err := ca.Load(filepath.Join(dir, "ca.pem"))
	if err != nil {
		m.Fatal(err)
	}
	store, err := credentials.Open(dir)
	if err != nil {
		m.Fatal(err)
	}
	csr, err := store.Request(m.name, []string{m.address})
	if err != nil {
		m.Fatal(err)
	}
	issued, err := authority.SignNode(csr, m.name, time.Now().Add(-ca.NodeLifetime-time.Minute))
	if err == nil {
		err = store.Install(issued.PEM, store.Bundle())
	}
	if err != nil {
		m.Fatal(err)
	}
}

// All certificates expire while the cluster is off.
func TestVotersReplaceExpiredCertificates(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	for _, m := range all {
		m.stop()
	}
	_, _, err := daemon.RenewCertificate(all[0].path)
	wantCode(t, err, core.CodeConflict) // it is still valid
	for _, m := range all {
		m.expireCertificate()
		if _, _, err := daemon.RenewCertificate(m.path); err != nil {
			t.Fatal(err)
		}
		m.run()
	}
	for _, m := range all {
		m.write()
		m.await("the store has the certificate of "+m.name, func() bool {
			serial := identity.Serial(m.certificate().SerialNumber)
			return slices.ContainsFunc(m.status().Members, func(v core.MemberView) bool {
				return slices.ContainsFunc(v.Member.Certificates, func(c core.Certificate) bool { return c.Serial == serial })
			})
		})
	}
}
