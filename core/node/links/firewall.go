package links

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/platform/firewall"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// JudgeDirect tells whether the machine's own firewall lets the other nodes reach the direct ports of processes. An
// engine opens those of containers itself.
func (l *Links) JudgeDirect(rules *firewall.Rules) firewall.Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	return directOf(l.saved).judge(rules)
}

// JudgeSavedDirect is JudgeDirect for a node that need not run. file is its Config.File.
func JudgeSavedDirect(rules *firewall.Rules, file string) firewall.Result {
	var saved map[string]*listeners
	_ = durable.ReadJSON(file, &saved) // a node without the file has no direct ports
	return directOf(saved).judge(rules)
}

func (d *direct) judge(rules *firewall.Rules) (worst firewall.Result) {
	if d == nil || !d.IP.IsGlobalUnicast() {
		return worst
	}

	var commands []string
	arrival, _ := firewall.InterfaceOf(d.IP)
	for _, member := range d.Members {
		from, _ := netip.ParseAddr(member) // memberIPs has checked it
		if from == d.IP {
			continue
		}

		for _, number := range d.processPorts() {
			opening := firewall.Opening{From: netip.PrefixFrom(from, from.BitLen()), First: number, Last: number}
			if FirstDirectPort <= number && number <= LastPort {
				opening.First, opening.Last = FirstDirectPort, LastPort
			}

			to := netip.AddrPortFrom(d.IP, number)
			result := rules.Judge(firewall.Connection{Interface: arrival, From: from, To: to}, opening)
			if result.Verdict != firewall.Open {
				worst.Verdict, worst.Firewall = max(worst.Verdict, result.Verdict), cmp.Or(worst.Firewall, result.Firewall)
				commands = append(commands, result.Command)
			}
		}
	}
	worst.Command = strings.Join(union(commands), " && ")
	return worst
}

// processPorts returns the direct ports of processes. Without any guard it returns the first of the range, because the
// firewall may be the reason why the instances have failed.
func (d *direct) processPorts() []uint16 {
	if len(d.Guards) == 0 {
		return []uint16{FirstDirectPort}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.Guards)), func(n uint16) bool { return d.Guards[n].Inner != 0 })
}
