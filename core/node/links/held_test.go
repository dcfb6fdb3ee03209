package links

import (
	"net"
	"net/netip"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/firewall"
	"github.com/instarhq/instar/e2e/lib/need"
)

// guardedNode is a node with a direct port and a project, in a network of its own.
type guardedNode struct {
	*testing.T
	*Links
}

func newGuardedNode(t *testing.T) guardedNode {
	t.Helper()
	need.Root(t)
	need.Program(t, "nft")
	runtime.LockOSThread() // the thread ends with the test, and its network with it
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}

	l, err := New(Config{Node: "n1", File: filepath.Join(t.TempDir(), "links.json"), Logger: hclog.NewNullLogger()})
	n := guardedNode{t, l}
	n.must(err)
	t.Cleanup(l.table.release)
	l.addTarget(core.LinkTarget, loopback)
	l.ensureDirect().Guards[6400] = guard{IP: netip.IPv4Unspecified(), Inner: 6379}
	l.saved["bridge"] = &listeners{
		Host: "172.17.0.1", Resolvers: map[string]resolver{"a": {Port: FirstPort, Bridge: "ipr-a"}},
	}
	n.must(l.writeTable(t.Context()))
	return n
}

func (n guardedNode) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n guardedNode) nft(commands string) string {
	n.Helper()
	out, err := nft(n.Context(), commands+"\n")
	n.must(err)
	return out
}

func (n guardedNode) wantRules(count int, rules ...string) {
	n.Helper()
	all := n.nft("list ruleset")
	for _, rule := range rules {
		if got := strings.Count(all, rule); got != count {
			n.Fatalf("%q is there %d times, want %d:\n%s", rule, got, count, all)
		}
	}
}

func TestRulesOutliveAFlushAndInstard(t *testing.T) {
	n := newGuardedNode(t)
	n.nft("flush ruleset")
	n.wantRules(1, "dport 6400 goto", "proto-dst 6400 goto", "jump outsiders", "udp dport 53 dnat")

	n.ensureDirect().Guards = map[uint16]guard{6401: {}}
	n.must(n.writeTable(t.Context()))
	n.wantRules(0, "dport 6400")
	n.wantRules(2, "dport 6401 goto")

	n.nft("flush ruleset")
	n.closeTable(t.Context())
	n.wantRules(1, "dport 6401 goto", "jump outsiders")
	n.wantRules(0, firewall.HeldPrefix)
}

func TestGaps(t *testing.T) {
	for name, c := range map[string]struct{ isUsed, isHeld, isFlushed, isGap bool }{
		"a reload":                  {isUsed: true, isHeld: true, isFlushed: true},
		"a reboot":                  {isFlushed: true},
		"a killed holder":           {isUsed: true},
		"a reload without a holder": {isUsed: true, isFlushed: true, isGap: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newGuardedNode(t)
			if c.isUsed {
				listener, err := net.Listen("tcp4", ":6400")
				n.must(err)
				defer func() { n.must(listener.Close()) }()
			}
			if !c.isHeld {
				n.must(n.table.holder.process.Kill())
				<-n.table.holder.ended
			}
			if c.isFlushed {
				n.nft("flush ruleset")
			}

			n.must(n.writeTable(t.Context()))
			n.wantRules(2, "dport 6400 goto")
			if n.LastGap().IsZero() == c.isGap {
				t.Errorf("the last gap is %s", n.LastGap())
			}
		})
	}
}

func TestRefusedRulesLeaveNoOldCopy(t *testing.T) {
	n := newGuardedNode(t)
	if n.table.hold("add rule ip missing missing drop\n") == nil {
		t.Error("the refusal of nft is not noticed")
	}
	n.wantRules(0, firewall.HeldPrefix)
}

func TestFirewallIsReadBesideHeldTables(t *testing.T) {
	n := newGuardedNode(t)
	n.table.holder.table += "-breaks-json" // a length at which nft 1.0.6 does
	n.must(n.table.hold(n.table.written))
	n.nft("add table inet own; add chain inet own in { type filter hook input priority 0; policy drop; }")

	rules, err := firewall.Read(t.Context())
	n.must(err)
	call := firewall.Connection{From: netip.MustParseAddr("10.0.0.2"), To: netip.MustParseAddrPort("10.0.0.1:80")}
	if result := rules.Judge(call, firewall.Opening{First: 80, Last: 80}); result.Verdict != firewall.Blocked {
		t.Errorf("the verdict is %+v", result)
	}
}
