package firewall

import (
	"fmt"
	"strconv"
	"strings"
)

// open returns the name of the program that manages a table, and its command for an opening. The rule comes first, so
// that no other one hides it.
func (t *table) open(chain string, visits []visit, c Connection, o Opening) (name, command string) {
	from, family := "", "ip"
	if o.From.IsValid() {
		from = o.From.String()
	}
	if !c.To.Addr().Is4() {
		family = "ip6"
	}
	switch {
	case t.chains["ufw-user-input"] != nil, t.chains["ufw6-user-input"] != nil:
		if from == "" {
			from = "any"
		}
		return "ufw", fmt.Sprintf("ufw prepend allow in%s from %s to any port %s proto %s",
			optional(" on %s", o.Interface), from, o.ports(":"), c.protocol())
	case t.name == "firewalld", t.chains["INPUT_ZONES"] != nil:
		add := "--add-port=" + o.ports("-") + "/" + c.protocol()
		if from != "" {
			version := map[string]string{"ip": "ipv4", "ip6": "ipv6"}[family]
			add = fmt.Sprintf("--add-rich-rule='rule family=%s source address=%s port port=%s protocol=%s accept'",
				version, from, o.ports("-"), c.protocol())
		}
		// Not --reload: it drops the rules that Podman has added for its running containers.
		return "firewalld", fmt.Sprintf("firewall-cmd%[1]s %[2]s && firewall-cmd --permanent%[1]s %[2]s",
			firewalldScope(visits, c), add)
	case t.program == "nft":
		if prefix, isPrefix := strings.CutSuffix(o.Interface, "+"); isPrefix {
			o.Interface = `'"` + prefix + `*"'`
		}
		return "nftables", fmt.Sprintf("nft insert rule %s %s %s%s%s %s dport %s accept",
			t.family, t.name, chain, optional(" iifname %s", o.Interface), optional(" "+family+" saddr %s", from),
			c.protocol(), o.ports("-"))
	}

	program := t.program
	if t.name != "filter" {
		program += " -t " + t.name
	}
	return "iptables", fmt.Sprintf("%s -I %s%s%s -p %s --dport %s -j ACCEPT",
		program, chain, optional(" -i %s", o.Interface), optional(" -s %s", from), c.protocol(), o.ports(":"))
}

// firewalldScope returns the option of firewall-cmd that names the policy or the zone which blocks a connection. A
// policy can reject before any zone, as that of libvirt for routed networks does.
func firewalldScope(visits []visit, c Connection) string {
	const zoneChain, policyChain = "filter_IN_", "filter_IN_policy_"
	zone := ""
	for _, v := range visits {
		switch {
		case v.chain == "IN_libvirt-to-host" && v.result == drop: // with iptables, policies and zones have the same prefix
			return " --policy=libvirt-to-host"
		case strings.HasPrefix(v.chain, policyChain):
			if v.result == drop {
				return " --policy=" + strings.TrimPrefix(v.chain, policyChain)
			}
		case strings.HasPrefix(v.chain, zoneChain) && zone == "":
			zone = strings.TrimPrefix(v.chain, zoneChain)
		}
	}
	if zone != "" {
		return " --zone=" + zone
	}
	return optional(
		` --zone="$(firewall-cmd --get-zone-of-interface=%s 2>/dev/null || firewall-cmd --get-default-zone)"`, c.Interface)
}

func (o Opening) ports(separator string) string {
	if o.First == o.Last {
		return strconv.Itoa(int(o.First))
	}
	return fmt.Sprint(o.First, separator, o.Last)
}

// optional puts a value in the place of %s; without a value it returns nothing.
func optional(format, value string) string {
	if value == "" {
		return ""
	}
	return strings.Replace(format, "%s", value, 1)
}
