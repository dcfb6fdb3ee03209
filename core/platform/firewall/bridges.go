package firewall

import (
	"net"
	"net/netip"
	"strings"
)

// JudgeBridges is Judge for TCP and UDP from the bridges whose names have a prefix. The command opens the ports first
// to last for all such bridges. If none exists, it judges a future one.
func (r *Rules) JudgeBridges(prefix string, to netip.AddrPort, first, last uint16) (result Result, exists bool) {
	judge := func(name string, own netip.Prefix) {
		var commands []string
		worst := Result{}
		for _, isUDP := range []bool{false, true} {
			c := Connection{Interface: name, From: own.Addr().Next(), To: to, IsUDP: isUDP}
			one := r.Judge(c, Opening{Interface: prefix + "+", First: first, Last: last})
			if one.Firewall == "firewalld" { // its rules cannot name interfaces
				one = r.Judge(c, Opening{From: own.Masked(), First: first, Last: last})
			}
			if one.Verdict != Open {
				worst.Verdict, worst.Firewall = max(worst.Verdict, one.Verdict), one.Firewall
				commands = append(commands, one.Command)
			}
		}

		worst.Command = strings.Join(commands, " && ")
		if worst.Verdict > result.Verdict {
			result = worst
		}
	}

	all, _ := net.Interfaces() // without them, a future one is judged
	for _, i := range all {
		if !strings.HasPrefix(i.Name, prefix) {
			continue
		}
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if own, err := netip.ParsePrefix(a.String()); err == nil && own.Addr().Is4() {
				judge(i.Name, own)
				exists = true
			}
		}
	}
	if exists {
		return result, true
	}

	judge(prefix+"0", netip.Prefix{})
	if result.Firewall == "firewalld" { // Docker adds each new bridge to a zone that accepts everything
		return Result{}, false
	}
	return result, false
}
