// Package firewall reads the packet filter of this machine, and tells whether it lets a new connection in. It sends
// no packet and changes no rule. It reads the rules in the kernel, so the answer does not depend on the program that
// wrote them.
package firewall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// Connection is a new connection to this machine.
type Connection struct {
	Interface string     // on which it arrives; empty: unknown
	From      netip.Addr // zero: unknown
	To        netip.AddrPort
	IsUDP     bool // otherwise it is TCP
}

func (c Connection) protocol() string {
	if c.IsUDP {
		return "udp"
	}
	return "tcp"
}

// hasProtocol compares its protocol with a name or a number.
func (c Connection) hasProtocol(value string) bool {
	return value == c.protocol() || map[string]string{"6": "tcp", "17": "udp"}[value] == c.protocol()
}

// Verdict is what a firewall does with a connection. Greater values are worse.
type Verdict int

// The verdicts.
const (
	Open    Verdict = iota
	Unknown         // only a rule that cannot be evaluated would let it in
	Blocked
)

// match says whether a rule applies to a connection. The minimum of several is their conjunction.
type match int

const (
	no match = iota
	maybe
	yes
)

func matchIf(is bool) match {
	if is {
		return yes
	}
	return no
}

func (m match) not() match { return yes - m }

// action is what a rule does.
type action int

const (
	next action = iota
	accept
	drop
	leave // returns from the chain
	jump
	goTo
)

type rule struct {
	conditions []func(Connection) match
	action     action
	chain      string // of jump and goTo
}

// table has chains that can call each other.
type table struct {
	program      string // that changes it: nft, iptables, ip6tables-legacy, …
	family, name string // as in nftables
	chains       map[string][]rule
	inputs       []input
}

// input is a chain that gets the packets for this machine, before or after routing.
type input struct {
	chain  string
	policy action
	// isOfDevice means that it gets only the packets of some devices. nft 1.0 does not say which.
	isOfDevice bool
}

// maxDepth is the kernel's limit of nested chains.
const maxDepth = 16

// trace is what a connection has passed.
type trace struct {
	mayAccept bool    // a rule may let it in
	visits    []visit // the chains that it has entered for certain, in order
}

// visit is a chain and its result.
type visit struct {
	chain  string
	result action
}

// walk returns accept, drop or next.
func (t *table) walk(chain string, c Connection, depth int, passed *trace) action {
	if depth > maxDepth {
		return next
	}
	for _, r := range t.chains[chain] {
		applies, result := yes, r.action
		for _, condition := range r.conditions {
			applies = min(applies, condition(c))
		}
		if applies == no {
			continue
		}
		if result == jump || result == goTo {
			at := len(passed.visits)
			passed.visits = append(passed.visits, visit{chain: r.chain})
			result = t.walk(r.chain, c, depth+1, passed)
			passed.visits[at].result = result
			if applies == maybe {
				passed.visits = passed.visits[:at]
			}
		}
		switch {
		case applies == maybe:
			passed.mayAccept = passed.mayAccept || result == accept || result == leave
		case result == accept, result == drop:
			return result
		case result == leave, r.action == goTo:
			return next
		}
	}
	return next
}

// Rules are the rules of a machine.
type Rules struct{ tables []*table }

// Read reads the rules with nft and iptables-save, as far as they are installed. It needs root.
func Read(ctx context.Context) (*Rules, error) {
	rules := &Rules{}
	for _, program := range []string{"iptables", "ip6tables"} {
		text, err := output(ctx, program+"-save")
		if err != nil {
			return nil, err
		}
		rules.tables = append(rules.tables, parseIPTables(program, string(text))...)
	}
	tables, err := readNFTables(ctx)
	if err != nil {
		return nil, err
	}
	// nft cannot show the extensions in the tables of iptables.
	tables = slices.DeleteFunc(tables, func(t *table) bool {
		return slices.ContainsFunc(rules.tables, t.isShownBy)
	})
	rules.tables = append(rules.tables, tables...)
	return rules, nil
}

// isShownBy reports whether a table of nftables is the same as one that iptables-save has printed.
func (t *table) isShownBy(read *table) bool {
	return t.family == read.family && t.name == read.name &&
		slices.ContainsFunc(read.inputs, func(in input) bool { return t.chains[in.chain] != nil })
}

// output runs a program. It returns nothing if that is not installed, and its complaint with an error.
func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		path, err := exec.LookPath(dir + program)
		if err != nil {
			continue
		}
		out, err := exec.CommandContext(ctx, path, args...).Output()
		if exit, is := errors.AsType[*exec.ExitError](err); is {
			return exit.Stderr, fmt.Errorf("%s: %w: %s", program, err, bytes.TrimSpace(exit.Stderr))
		}
		return out, err
	}
	return nil, nil
}

// Opening describes the connections that a new rule lets in.
type Opening struct {
	Interface   string       // empty: all; a final + stands for any rest
	From        netip.Prefix // zero: all
	First, Last uint16       // ports
}

// Result is the verdict on a connection.
type Result struct {
	Verdict  Verdict
	Firewall string // the name of the first one that is in the way
	Command  string // adds the rules that are missing
}

// Judge returns what happens to a connection. Its command opens what the caller asks for.
func (r *Rules) Judge(c Connection, wanted Opening) Result {
	var result Result
	var commands []string
	for _, t := range r.tables {
		if t.family == "ip" && !c.To.Addr().Is4() || t.family == "ip6" && c.To.Addr().Is4() {
			continue
		}
		for _, in := range t.inputs {
			var passed trace
			end := t.walk(in.chain, c, 0, &passed)
			if end == accept || end == next && in.policy == accept {
				continue
			}
			verdict := Blocked
			if passed.mayAccept || in.isOfDevice {
				verdict = Unknown
			}
			name, command := t.open(in.chain, passed.visits, c, wanted)
			commands = append(commands, command)
			if verdict > result.Verdict {
				result.Verdict, result.Firewall = verdict, name
			}
		}
	}
	result.Command = strings.Join(slices.Compact(commands), " && ")
	return result
}

// InterfaceOf returns the interface that has an address, and its network; zero values if there is none.
func InterfaceOf(address netip.Addr) (name string, network netip.Prefix) {
	all, _ := net.Interfaces() // without them, the interface is unknown
	for _, i := range all {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() == address {
				return i.Name, prefix.Masked()
			}
		}
	}
	return "", netip.Prefix{}
}

// JudgeNeighbour is Judge for a client in the network of an address of this machine, such as a container on a bridge.
// The command opens the ports first to last for that network.
func (r *Rules) JudgeNeighbour(to netip.AddrPort, first, last uint16) Result {
	name, network := InterfaceOf(to.Addr())
	c := Connection{Interface: name, To: to}
	if network.Contains(to.Addr().Next()) {
		c.From = to.Addr().Next()
	}
	result := r.Judge(c, Opening{Interface: name, From: network, First: first, Last: last})
	if name == "" && result.Verdict != Open {
		// Podman makes its bridge later, and a rule without it would be for all clients
		return Result{Verdict: Unknown, Firewall: result.Firewall}
	}
	return result
}

func matchInterface(pattern, wildcard, name string) match {
	if name == "" {
		return min(matchIf(pattern != "lo"), maybe)
	}
	prefix, isPrefix := strings.CutSuffix(pattern, wildcard)
	return matchIf(name == pattern || isPrefix && strings.HasPrefix(name, prefix))
}

// matchAddress compares an address with another one, or with a network.
func matchAddress(pattern string, address netip.Addr) match {
	if !strings.Contains(pattern, "/") {
		pattern += "/" + strconv.Itoa(address.BitLen())
	}
	network, err := netip.ParsePrefix(pattern)
	if err != nil || !address.IsValid() || address.IsUnspecified() {
		return maybe
	}
	return matchIf(network.Contains(address))
}

func always(m match) func(Connection) match { return func(Connection) match { return m } }
