package firewall

import (
	"fmt"
	"strconv"
	"strings"
)

// open returns the name of the program that manages a table, and its command for an opening. The rule comes first, so
// that no other one hides it.
func (t *table) open(chain string, c Connection, o Opening) (name, command string) {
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
		return "ufw", fmt.Sprintf("ufw prepend allow in%s from %s to any port %s proto tcp",
			optional(" on %s", o.Interface), from, o.ports(":"))
	case t.name == "firewalld", t.chains["INPUT_ZONES"] != nil:
		zone := optional(
			` --zone="$(firewall-cmd --get-zone-of-interface=%s 2>/dev/null || firewall-cmd --get-default-zone)"`, c.Interface)
		add := "--add-port=" + o.ports("-") + "/tcp"
		if from != "" {
			version := map[string]string{"ip": "ipv4", "ip6": "ipv6"}[family]
			add = fmt.Sprintf("--add-rich-rule='rule family=%s source address=%s port port=%s protocol=tcp accept'",
				version, from, o.ports("-"))
		}
		return "firewalld", fmt.Sprintf("firewall-cmd --permanent%s %s && firewall-cmd --reload", zone, add)
	case t.program == "nft":
		return "nftables", fmt.Sprintf("nft insert rule %s %s %s%s%s tcp dport %s accept",
			t.family, t.name, chain, optional(" iifname %s", o.Interface), optional(" "+family+" saddr %s", from), o.ports("-"))
	}
	return "iptables", fmt.Sprintf("%s -I INPUT%s%s -p tcp --dport %s -j ACCEPT",
		t.program, optional(" -i %s", o.Interface), optional(" -s %s", from), o.ports(":"))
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
