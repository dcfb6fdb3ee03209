package main

import (
	"fmt"
	"strings"
)

// helpGroups has every command, in the order of the help. The help must fit 24 lines of 80 columns.
var helpGroups = []struct{ title, commands string }{
	{"Declare", "init module import export fmt validate"},
	{"Deploy", "plan apply rollback rollout revision environment source"},
	{"Observe", "status wait logs top events metrics console"},
	{"Operate", "service instance scale task run exec port-forward"},
	{"Network", "route certificate address"},
	{"Data", "volume secret backup snapshot checkpoint recovery"},
	{"Security", "policy vulnerabilities patch sbom advisories drift"},
	{"Audit", "audit report"},
	{"Cluster", "cluster node target driver debug"},
	{"Access", "login context whoami token"},
	{"Client", "completion version"},
}

// helpOrder returns the names of all commands.
func helpOrder() (names []string) {
	for _, group := range helpGroups {
		names = append(names, strings.Fields(group.commands)...)
	}
	return names
}

// topHelp returns the text of `instar -h`.
func topHelp() string {
	var groups strings.Builder
	for _, group := range helpGroups {
		fmt.Fprintf(&groups, "%-9s %s\n", group.title, strings.ReplaceAll(group.commands, " ", ", "))
	}
	return `Usage: instar COMMAND [ARGUMENTS] [FLAGS]

  instar init              declare the program in this folder
  instar apply             deploy it, after a plan
  instar status            see what runs, and what is wrong
  instar logs SERVICE      read its output
  instar rollback SERVICE  return to the previous revision

` + groups.String() + `
Flags of all commands: -address ADDRESS, -context NAME, -o table|json|yaml
instar COMMAND -h explains a command, with an example. See also: man instar
`
}
