package host_test

import (
	"strings"
	"testing"
)

// updateScript records how it runs. It restarts instard and its own service, as an upgrade of packages may.
const updateScript = `#!/bin/sh
exec >>/root/updated 2>&1
echo "node $INSTAR_NODE"
grep NoNewPrivs /proc/self/status | tr -d '\t'
unit=$(basename "$(cat /proc/self/cgroup)")
echo "$unit"
systemctl restart instard
systemctl restart "$unit" 2>/dev/null
echo complete
`

// tunnelUnit has the order of the units of WireGuard and Tailscale: none towards network.target.
const tunnelUnit = `[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=true
`

// maintainMachine checks that the maintenance command runs once, in a service of its own that may gain privileges. At a
// poweroff, tunnels stop after the instances.
func maintainMachine(t *testing.T, servers []*server) {
	s := servers[1]
	failOn(t, s.Write(s.patiently(), "/root/update", updateScript))
	s.run(`chmod +x /root/update; echo 'maintenance { command = ["/root/update"] }' >>/etc/instar/instard.hcl
		systemctl restart instard`)
	servers[0].awaitScript("the patch to begin", `instar patch run -yes -detach -nodes n2`)
	s.awaitScript("the end of the command", `grep complete /root/updated`)
	s.awaitScript("the end of the patch", `instar patch list -o json | grep '"state": *"patched"'`)
	if got := s.run(`cat /root/updated`); !strings.HasPrefix(got, "node n2\nNoNewPrivs:0\ninstar-maintenance-") ||
		strings.Count(got, "node n2") != 1 {
		t.Errorf("the command wrote:\n%s", got)
	}
	s.expectNone(`systemctl list-units --all`, "instar-maintenance")

	for _, unit := range []string{"wg-quick@", "tailscaled"} {
		failOn(t, s.Write(s.patiently(), "/etc/systemd/system/"+unit+".service", tunnelUnit))
	}
	s.run(`systemctl daemon-reload; systemctl start wg-quick@wg0 tailscaled`)
	s.powerOff()
	s.boot(false)
	journal := s.run(`journalctl -b -1 -o cat _PID=1 | tail -n 200`)
	_, after, _ := strings.Cut(journal, "Stopped instar-shutdown")
	if !strings.Contains(after, "Stopped wg-quick@wg0") || !strings.Contains(after, "Stopped tailscaled") {
		t.Errorf("a tunnel stops before the end of the instances:\n%s", journal)
	}
}
