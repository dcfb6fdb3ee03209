package links

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// Nothing listens at the address of a name, because a listener at port 80 would collide with a route at :80. A table of
// nftables translates the address and the port to those of a link.

// The addresses of names, for instances on the node's loopback interface and for those behind a bridge.
var (
	loopbackNames = netip.MustParsePrefix("127.78.0.0/16")
	bridgeNames   = netip.MustParsePrefix("240.76.0.0/16")
)

// nftTimeout limits one run of nft.
const nftTimeout = 20 * time.Second

// nameAddress returns the address of the names that lead to a main link, by the link's port at a target.
func nameAddress(target string, port int) netip.Addr {
	address := bridgeNames.Addr().As4()
	if target == core.LinkTarget {
		address = loopbackNames.Addr().As4()
	}
	address[2], address[3] = byte(port>>8), byte(port)
	return netip.AddrFrom4(address)
}

// tableFormat defines a table. Its translations come before those of container engines, which have the priority -100.
// What they leave is refused: it would reach another program of the node, or leave by the default route.
const tableFormat = `table ip %s {
	chain loopback {
		type nat hook output priority -110
%s	}
	chain bridges {
		type nat hook prerouting priority -110
%s	}
	chain loopback_undeclared {
		type filter hook output priority -10
		ip daddr %[4]s meta l4proto tcp reject with tcp reset
		ip daddr %[4]s meta l4proto udp reject
	}
	chain bridges_undeclared {
		type filter hook forward priority -10
		ip daddr %[5]s meta l4proto tcp reject with tcp reset
		ip daddr %[5]s reject
	}
}
`

// projectFormat adds the rules for the bridge of a project to a table.
//
// New connections must come from the bridge, or go to a port that the engine publishes. Before version 28, Docker also
// translates packets for 127.0.0.1 that a neighbour sends. Without the masquerade, a sibling would answer directly, and
// the caller would not know the sender.
const projectFormat = `table ip %[1]s {
	chain projects {
		type filter hook forward priority -10
		oifname %[2]q iifname != %[2]q jump outsiders
	}
	chain siblings {
		type nat hook postrouting priority 90
		oifname %[2]q ct original ip daddr %[3]s masquerade
	}
}
`

const outsidersFormat = `table ip %s {
	chain outsiders {
		ct state established,related accept
		ct status dnat ct original ip daddr != { 127.0.0.0/8, %s } accept
		drop
	}
}
`

// deletion returns the commands that delete a table, also if it does not exist.
func deletion(table string) string {
	return fmt.Sprintf("add table ip %[1]s\ndelete table ip %[1]s\n", table)
}

// definition returns the commands that replace a table by one with the links of the targets. nft runs them atomically.
func definition(table string, targets map[string]*listeners) string {
	var local, bridged strings.Builder
	for _, target := range slices.Sorted(maps.Keys(targets)) {
		at, rules := targets[target], &bridged
		if target == core.LinkTarget {
			rules = &local
		}
		for _, link := range slices.Sorted(maps.Keys(at.Ports)) {
			main, number, ok := core.SplitNumberLink(link)
			if ok && at.Ports[main] != 0 && isIPv4(at.Host) {
				name := nameAddress(target, at.Ports[main])
				rules.WriteString(directOf(targets).translations(at, link, name, number))
				fmt.Fprintf(rules, "\t\tip daddr %s tcp dport %d dnat to %s:%d\n", name, number, at.Host, at.Ports[link])
			}
		}
		rules.WriteString(projectTranslations(target, at))
	}
	return deletion(table) + fmt.Sprintf(tableFormat, table, &local, &bridged, loopbackNames, bridgeNames) +
		isolation(table, targets) + directOf(targets).definition(table)
}

// projectTranslations returns the rules for DNS, and for the ports that the rules of links have left.
func projectTranslations(target string, at *listeners) string {
	var rules strings.Builder
	for _, key := range slices.Sorted(maps.Keys(at.Resolvers)) {
		r := at.Resolvers[key]
		for _, protocol := range []string{"udp", "tcp"} {
			fmt.Fprintf(&rules, "\t\tiifname %q ip daddr %s %s dport 53 dnat to %s:%d\n",
				r.Bridge, nameAddress(target, r.Port), protocol, at.Host, r.Port)
		}
	}

	for _, link := range slices.Sorted(maps.Keys(at.Siblings)) {
		if s, port := at.Siblings[link], at.Ports[link]; port != 0 {
			fmt.Fprintf(&rules, "\t\tiifname %q ip daddr %s dnat to %s\n", s.Bridge, nameAddress(target, port), s.IP)
		}
	}
	return rules.String()
}

// isolation returns the commands that add the rules for the bridges of projects to a table.
func isolation(table string, targets map[string]*listeners) string {
	var commands []string
	for _, at := range targets {
		for _, r := range at.Resolvers {
			commands = append(commands, fmt.Sprintf(projectFormat, table, r.Bridge, bridgeNames))
		}
	}
	if len(commands) == 0 {
		return ""
	}
	return fmt.Sprintf(outsidersFormat, table, bridgeNames) + strings.Join(union(commands), "")
}

func isIPv4(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && address.Is4()
}

// ErrNoAnswer means that nft was interrupted or took too long. That does not show whether names work.
var ErrNoAnswer = errors.New("nft has not answered")

// nft runs commands of nftables, and returns their output.
func nft(ctx context.Context, commands string, flags ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nft", append(flags, "-f", "-")...)
	cmd.Stdin = strings.NewReader(commands)
	out, err := cmd.Output()
	var exit *exec.ExitError
	switch {
	case err != nil && ctx.Err() != nil:
		return "", fmt.Errorf("%w: %w", ErrNoAnswer, ctx.Err())
	case errors.As(err, &exit):
		first, _, _ := strings.Cut(string(exit.Stderr), "\n")
		return "", fmt.Errorf("nft: %w: %s", err, first)
	}
	return string(out), err
}

// listTables returns the rules of tables, which are named with their families. nft 1.0 cannot list two in one run.
func listTables(ctx context.Context, tables []string) (string, error) {
	var all strings.Builder
	for _, table := range tables {
		rules, err := nft(ctx, "list table "+table+"\n")
		if err != nil {
			return "", err
		}
		all.WriteString(rules)
	}
	return all.String(), nil
}

// The common reasons why names do not work on a machine.
var (
	ErrNotRoot = errors.New("instard does not run as root")
	ErrNoNFT   = errors.New("the program nft of the package nftables is missing")
)

// CanWriteTable returns one of the common reasons, or nil. It runs no program.
func CanWriteTable() error {
	if os.Geteuid() != 0 {
		return ErrNotRoot
	}
	if _, err := exec.LookPath("nft"); err != nil {
		return ErrNoNFT
	}
	return nil
}

// CheckNames returns why names cannot work on this machine. It changes nothing.
func CheckNames(ctx context.Context) error {
	if err := CanWriteTable(); err != nil {
		return err
	}
	example := &listeners{Host: loopback, Ports: map[string]int{"db": FirstPort, core.NumberLinkName("db", 1): LastPort}}
	_, err := nft(ctx, definition("instar-check", map[string]*listeners{core.LinkTarget: example}), "--check")
	return err
}
