package firewall

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// nftObject is a chain, a rule or a set in the output of nft -j.
type nftObject struct {
	Family, Table, Name, Chain, Type, Hook, Policy string
	Expr                                           []map[string]json.RawMessage
	Elem                                           json.RawMessage
}

// filtersIncoming reports whether a chain can drop the IP packets for this machine.
func (o *nftObject) filtersIncoming() bool {
	return o.Type == "filter" && slices.Contains([]string{"ingress", "prerouting", "input"}, o.Hook) &&
		slices.Contains([]string{"ip", "ip6", "inet", "netdev"}, o.Family)
}

// nftSets has the elements of the named sets and maps of a table.
type nftSets map[string]json.RawMessage

// parseNFTables reads the output of nft -j list ruleset.
func parseNFTables(text []byte) (tables []*table, _ error) {
	if len(text) == 0 {
		return nil, nil
	}
	var ruleset struct {
		NFTables []struct{ Chain, Rule, Set, Map *nftObject }
	}
	if err := json.Unmarshal(text, &ruleset); err != nil {
		return nil, fmt.Errorf("the output of nft: %w", err)
	}
	byName, sets := map[string]*table{}, map[*table]nftSets{}
	tableOf := func(o *nftObject) *table {
		key := o.Family + " " + o.Table
		if byName[key] == nil {
			t := &table{program: "nft", family: o.Family, name: o.Table, chains: map[string][]rule{}}
			byName[key], sets[t], tables = t, nftSets{}, append(tables, t)
		}
		return byName[key]
	}
	for _, o := range ruleset.NFTables {
		for _, set := range []*nftObject{o.Set, o.Map} {
			if set != nil {
				sets[tableOf(set)]["@"+set.Name] = set.Elem
			}
		}
		if c := o.Chain; c != nil {
			t := tableOf(c)
			t.chains[c.Name] = []rule{}
			if c.filtersIncoming() {
				t.inputs = append(t.inputs, input{chain: c.Name, policy: verdicts[c.Policy], isOfDevice: c.Hook == "ingress"})
			}
		}
	}
	for _, o := range ruleset.NFTables {
		if r := o.Rule; r != nil {
			t := tableOf(r)
			t.chains[r.Chain] = append(t.chains[r.Chain], sets[t].parseRule(r.Expr)...)
		}
	}
	return tables, nil
}

var verdicts = map[string]action{
	"accept": accept, "drop": drop, "reject": drop, "return": leave, "jump": jump, "goto": goTo,
}

// parseRule returns a rule, or one for each element of its verdict map.
func (s nftSets) parseRule(statements []map[string]json.RawMessage) []rule {
	var r rule
	for _, statement := range statements {
		for kind, body := range statement {
			var b struct {
				Op, Target             string
				Left, Right, Key, Data json.RawMessage
			}
			_ = json.Unmarshal(body, &b) // other forms have none of these fields
			switch kind {
			case "counter", "log", "comment", "mangle", "continue":
			case "match":
				r.conditions = append(r.conditions, func(c Connection) match { return s.compare(b.Op, b.Left, b.Right, c) })
			case "vmap":
				return s.parseVerdictMap(r, b.Key, b.Data)
			default:
				r.action, r.chain = verdicts[kind], b.Target
				if r.action == next {
					r.conditions = append(r.conditions, always(maybe))
				}
			}
		}
	}
	return []rule{r}
}

func (s nftSets) parseVerdictMap(before rule, key, data json.RawMessage) (rules []rule) {
	for _, element := range s.elements(data) {
		var pair [2]json.RawMessage
		var verdict map[string]json.RawMessage
		if json.Unmarshal(element, &pair) != nil || json.Unmarshal(pair[1], &verdict) != nil {
			continue
		}
		r := s.parseRule([]map[string]json.RawMessage{verdict})[0]
		r.conditions = append(r.conditions, before.conditions...)
		r.conditions = append(r.conditions, func(c Connection) match { return s.compare("==", key, pair[0], c) })
		rules = append(rules, r)
	}
	return rules
}

// elements returns the elements of a set or a list, or else the value itself.
func (s nftSets) elements(value json.RawMessage) (list []json.RawMessage) {
	var anonymous struct{ Set json.RawMessage }
	if named, is := s[plain(value)]; is {
		value = named
		if value == nil {
			return nil
		}
	} else if json.Unmarshal(value, &anonymous) == nil && anonymous.Set != nil {
		value = anonymous.Set
	}
	if json.Unmarshal(value, &list) != nil {
		return []json.RawMessage{value}
	}
	return list
}

// plain returns a string or a number as text.
func plain(value json.RawMessage) string { return strings.Trim(string(value), `"`) }

// compare evaluates a match.
func (s nftSets) compare(op string, left, right json.RawMessage, c Connection) match {
	var l struct {
		Meta, Ct struct{ Key string }
		Payload  struct{ Protocol, Field string }
	}
	if json.Unmarshal(left, &l) != nil {
		return maybe
	}
	switch protocol := l.Payload.Protocol; {
	case protocol == "", protocol == c.protocol(), protocol == "th", protocol == "ether":
	case protocol == "ip" && c.To.Addr().Is4(), protocol == "ip6" && !c.To.Addr().Is4():
	default:
		return no
	}
	found := no
	for _, element := range s.elements(right) {
		found = max(found, matchField(l.Meta.Key+l.Ct.Key+l.Payload.Field, element, c))
	}
	switch op {
	case "==", "in":
		return found
	case "!=":
		return found.not()
	}
	return maybe
}

// matchField compares a field of a connection's first packet with a value, a range or a network.
func matchField(field string, element json.RawMessage, c Connection) match {
	var form struct {
		Range  [2]json.RawMessage
		Prefix struct {
			Addr string
			Len  int
		}
	}
	_ = json.Unmarshal(element, &form) // plain values have neither
	value, first, last := plain(element), plain(form.Range[0]), plain(form.Range[1])
	switch {
	case form.Prefix.Addr != "":
		value = form.Prefix.Addr + "/" + strconv.Itoa(form.Prefix.Len)
	case first != "":
		value = first + ":" + last
	case strings.HasPrefix(value, "{"):
		return maybe
	}
	switch field {
	case "iif", "iifname":
		return matchInterface(value, "*", c.Interface)
	case "l4proto", "protocol", "nexthdr":
		return matchIf(c.hasProtocol(value) || value == "ip" && c.To.Addr().Is4() ||
			value == "ip6" && c.To.Addr().Is6())
	case "nfproto":
		return matchIf((value == "ipv4") == c.To.Addr().Is4())
	case "state":
		return matchIf(value == "new")
	case "status":
		return no // a new connection to this machine has none
	case "pkttype":
		return matchIf(value == "host" || value == "unicast")
	case "dport":
		return matchIf(hasPort(value, c.To.Port()))
	case "saddr", "daddr":
		return matchAddress(value, map[string]netip.Addr{"saddr": c.From, "daddr": c.To.Addr()}[field])
	}
	return maybe
}
