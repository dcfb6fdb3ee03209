package firewall

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// word is a word of iptables-save. Comments are in quotes.
var word = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)

// parseIPTables reads the output of iptables-save. It leaves out the table nat, which cannot drop packets.
func parseIPTables(program, text string) (tables []*table) {
	family := "ip"
	if program == "ip6tables" {
		family = "ip6"
	}

	var t *table
	for line := range strings.Lines(text) {
		words := word.FindAllString(line, -1)
		switch {
		case strings.HasPrefix(line, "*"):
			t = &table{program: program, family: family, name: words[0][1:], chains: map[string][]rule{}}
			tables = append(tables, t)
		case t == nil, len(words) < 2:
		case words[0] == "-A":
			t.chains[words[1]] = append(t.chains[words[1]], parseIPTablesRule(words[2:]))
		case words[0] == ":INPUT", words[0] == ":PREROUTING":
			t.inputs = append(t.inputs, input{chain: words[0][1:], policy: targets[words[1]]})
		case strings.HasPrefix(words[0], ":"):
			t.chains[words[0][1:]] = []rule{}
		}
	}
	return slices.DeleteFunc(tables, func(t *table) bool { return t.name == "nat" })
}

var targets = map[string]action{"ACCEPT": accept, "DROP": drop, "REJECT": drop, "RETURN": leave}

func parseIPTablesRule(words []string) (r rule) {
	for i, option := range words {
		value := ""
		if i+1 < len(words) {
			value = words[i+1]
		}
		switch {
		case option == "-j": // a target such as LOG is like an empty chain
			r.action, r.chain = cmp.Or(targets[value], jump), value
			return r
		case option == "-g":
			r.action, r.chain = goTo, value
			return r
		case !strings.HasPrefix(option, "-"):
		case i > 0 && words[i-1] == "!":
			r.conditions = append(r.conditions, func(c Connection) match { return matchOption(option, words[i+1:], c).not() })
		default:
			r.conditions = append(r.conditions, func(c Connection) match { return matchOption(option, words[i+1:], c) })
		}
	}
	return r
}

// matchOption evaluates an option of a rule. rest has the words after it.
func matchOption(option string, rest []string, c Connection) match {
	if len(rest) == 0 {
		return maybe
	}
	value, list := rest[0], strings.Split(rest[0], ",")
	switch option {
	case "-m", "--comment":
		return yes
	case "-p":
		return matchIf(c.hasProtocol(value) || value == "all")
	case "-i":
		return matchInterface(value, "+", c.Interface)
	case "-s":
		return matchAddress(value, c.From)
	case "-d":
		return matchAddress(value, c.To.Addr())
	case "--dport", "--dports":
		return matchIf(slices.ContainsFunc(list, func(ports string) bool { return hasPort(ports, c.To.Port()) }))
	case "--ctstate", "--state":
		return matchIf(slices.Contains(list, "NEW"))
	case "--dst-type":
		return matchIf(slices.Contains(list, "LOCAL"))
	case "--tcp-flags": // the flags that count, and those of them that are set
		return matchIf(len(rest) > 1 && (rest[1] == "SYN" || rest[1] == "NONE" && !slices.Contains(list, "SYN")))
	}
	return maybe
}

// hasPort reports whether a port is the one in a text, or in its range FIRST:LAST.
func hasPort(ports string, port uint16) bool {
	from, to, _ := strings.Cut(ports, ":")
	first, _ := strconv.Atoi(from) // iptables-save writes numbers
	last, _ := strconv.Atoi(cmp.Or(to, from))
	return first <= int(port) && int(port) <= last
}
