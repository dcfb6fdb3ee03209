package firewall

import (
	"net/netip"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
)

func TestChainsThatCount(t *testing.T) {
	need.Root(t)
	need.Program(t, "nft")
	need.Program(t, "iptables")
	chain := func(table, flags, hook string) string {
		return "nft 'add table " + table + " { " + flags + " chain c { type filter hook " + hook +
			" priority 0; tcp dport 80 drop; }; }';"
	}
	const dormant = "flags dormant;"

	for _, c := range []struct {
		rules string
		want  Verdict
	}{
		{chain("inet t", "", "input"), Blocked},
		{chain("inet t", dormant, "input"), Open},
		{chain("inet t", dormant+` comment "off";`, "prerouting"), Open},
		{chain("inet t", dormant, "input") + chain("ip t", "", "input"), Blocked},
		{chain("inet t", "", "prerouting"), Blocked},
		{chain("ip6 t", "", "prerouting"), Open},
		{chain("inet t", "", "forward"), Open},
		{chain("netdev t", "", "ingress device lo"), Unknown},
		{"iptables -t raw -A PREROUTING -p tcp --dport 80 -j DROP", Blocked},
		{"iptables -t raw -A PREROUTING -d 192.0.2.2 ! -i docker0 -j DROP", Open},
		{"iptables -t mangle -P INPUT DROP", Blocked},
	} {
		t.Run("", func(t *testing.T) {
			runtime.LockOSThread() // the thread ends with the test, and its network with it
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				t.Fatal(err)
			}

			got := judgeAfter(t, c.rules)
			if got.Verdict != c.want {
				t.Fatalf("%s: got %+v, want verdict %d", c.rules, got, c.want)
			}
			if after := judgeAfter(t, got.Command); after.Verdict != Open {
				t.Errorf("%s: after %s: %+v", c.rules, got.Command, after)
			}
		})
	}
}

// judgeAfter runs a script, and judges a connection to port 80.
func judgeAfter(t *testing.T, script string) Result {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; "+script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	rules, err := Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return rules.Judge(Connection{Interface: "eth0", To: netip.MustParseAddrPort("192.0.2.1:80")},
		Opening{First: 80, Last: 80})
}
