package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// addressRisks returns the problems of floating addresses. They are facts from the machines, also without a leader.
func addressRisks(views []core.AddressView) (out []core.Risk) {
	for _, v := range views {
		name := "address " + v.Address.Name + " (" + v.Address.IP + ")"
		switch {
		case v.Address.Paused != "":
			out = append(out, about(v.Address.Name, risk(core.ProblemAddress, core.SeverityWarning,
				core.Hintf("unless this cluster is a trial, free the IP, then: %s", core.Command("address resume", v.Address.Name)),
				"%s is paused since a restore: %s", name, v.Address.Paused)))
		case len(v.Holders) > 1:
			out = append(out, about(v.Address.Name, risk(core.ProblemAddress, core.SeverityCritical,
				core.Hintf("they do not hear each other: let their firewalls and the network pass IP protocol 112 (VRRP)"),
				"%s is held by %s at the same time: connections to it break", name, english.And(v.Holders))))
		case len(v.Holders) == 0 && len(v.Unreachable) > 0:
			out = append(out, about(v.Address.Name, risk(core.ProblemAddress, core.SeverityWarning,
				core.Hintf("keepalived works without instard; start instard there to be sure"),
				"%s has no known holder: it may be on %s, where instard does not answer", name, listSome(v.Unreachable))))
		case len(v.Holders) == 0:
			out = append(out, about(v.Address.Name, risk(core.ProblemAddress, core.SeverityCritical,
				core.Hintf("it needs a member of a cluster with a traffic target, keepalived, and a connected "+
					"interface in its subnet"),
				"no node holds %s: it does not answer", name)))
		case len(v.Nodes) == 1:
			out = append(out, about(v.Address.Name, risk(core.ProblemAddress, core.SeverityWarning,
				core.Hintf("add a node with a traffic target in its subnet"),
				"only %s can hold %s: it fails with that node", v.Nodes[0], name)))
		}
	}
	return out
}
