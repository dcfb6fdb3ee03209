package links

import (
	"net"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// TestListen checks that a link keeps its address after a restart, and avoids ports at which others listen.
func TestListen(t *testing.T) {
	st := state.New(coretest.NewStore())
	file := filepath.Join(t.TempDir(), "links.json")
	open := func() *Links {
		t.Helper()
		l, err := New(Config{Node: "n1", File: file, State: st, IsOnDemand: neverOnDemand})
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	l := open()
	if _, err := l.Listen(core.LinkTarget, "service.api"); err == nil {
		t.Error("a target that is not open has an address")
	}
	l.addTarget(core.LinkTarget, loopback)
	api := listen(t, l, "service.api")
	if again := listen(t, open(), "service.api"); again != api {
		t.Errorf("after a restart the link listens at %s instead of %s", again, api)
	}
	if former := open().Former(); !slices.Equal(former, []string{core.LinkTarget}) {
		t.Errorf("targets before the restart: %v", former)
	}

	taken, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", api)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	if err := l.Move(core.LinkTarget, "service.api"); err != nil {
		t.Fatal(err)
	}
	if moved := listen(t, l, "service.api"); moved == api {
		t.Errorf("the link stays at %s, where another program listens", moved)
	}
	if listen(t, l, "service.db") == listen(t, l, "service.api") {
		t.Error("two links have one address")
	}
}

func listen(t *testing.T, l *Links, route string) string {
	t.Helper()
	address, err := l.Listen(core.LinkTarget, route)
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// TestTarget checks that the names of targets are valid, and known as those of links.
func TestTarget(t *testing.T) {
	for _, address := range []string{"", "172.17.0.1", "fd00:10::1"} {
		name := Target(address)
		if err := core.CheckName("target", name); err != nil || !core.IsLinkTarget(name) {
			t.Errorf("%q has the target %q: %v", address, name, err)
		}
	}
}

func neverOnDemand(string) bool { return false }
