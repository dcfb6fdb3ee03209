package guard

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

func (p *program) setFence(left time.Duration) Fences {
	p.Helper()
	z := Fences(p.Freezer)
	p.must(z.Set(p.Context(), &Fence{Name: "db-a", Service: "db", Cgroup: p.cgroup, Deadline: SinceBoot() + left}))
	return z
}

func TestFenceKillsAtItsDeadline(t *testing.T) {
	withPrograms(t, func(p *program) {
		p.setFence(1000 * time.Hour) // the next text is shorter
		p.awaitWrite()
		p.must(p.freezer.freeze(p.Context())) // a round of a copy must not save it
		z := p.setFence(500 * time.Millisecond)
		waittest.Until(p, "the group is empty", func() bool { return isEmpty(p.cgroup) })
		all := z.All()
		if len(all) != 1 || !all[0].HasExpired() || all[0].Service != "db" {
			p.Errorf("killed with the leases %+v", all)
		}
	})
}

func TestReleasedFenceKillsNothing(t *testing.T) {
	withPrograms(t, func(p *program) {
		z := p.setFence(time.Hour)
		file, err := os.Open(filepath.Join(z.Dir, "db-a"))
		p.must(err)
		defer func() { _ = file.Close() }()
		hasEnded := func() bool { return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil }
		if hasEnded() {
			p.Fatal("no guard holds the lease")
		}
		p.must(z.Release("db-a"))
		waittest.Until(p, "the guard ends", hasEnded)
		p.awaitWrite()
	})
}

func TestFencesOfAnEarlierBootAreForgotten(t *testing.T) {
	z := Fences{Dir: t.TempDir()}
	for name, text := range map[string]string{"old": `{"cgroup":"/nowhere","boot":"other","deadline":1}`, "torn": ""} {
		err := os.WriteFile(filepath.Join(z.Dir, name), []byte(text), 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	all := z.All()
	left, _ := os.ReadDir(z.Dir)
	if len(all)+len(left) > 0 {
		t.Errorf("got %v, and the files %v", all, left)
	}
}

func TestFenceExpiresWhileItsDiskHangs(t *testing.T) {
	t.Parallel()
	deadline := SinceBoot() + 200*time.Millisecond
	hang := func() sighting {
		<-t.Context().Done()
		return sighting{}
	}
	if !awaitExpiry(deadline, hang) || SinceBoot() < deadline {
		t.Error("the guard has ended before its deadline")
	}
}
