package security

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) vulnerabilitiesCommand() *cli.Command {
	return &cli.Command{
		Name: "vulnerabilities", Aliases: []string{"vulns"},
		Usage: "list known vulnerabilities of running services, with patch deadlines", ArgsUsage: "[ID]",
		Description: "Without an ID, it lists open vulnerabilities, and then the services whose contents are not " +
			"fully known.\n\n" +
			"Examples:\n  instar vulnerabilities\n  instar vulnerabilities -service web\n" +
			"  instar vulnerabilities CVE-2021-44228",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "service", Usage: "only of this `SERVICE`"},
			&cli.BoolFlag{Name: "all", Usage: "include accepted ones, and those that do not affect a service"},
		},
		Action:      connect.Action(u.vulnerabilities),
		Subcommands: u.triageCommands(),
	}
}

func (u commands) vulnerabilities(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one vulnerability, got %d", c.NArg())
	}
	id := c.Args().First()
	all, err := api.Vulnerabilities(c.Context, c.String("service"), id)
	if err != nil {
		return err
	}
	return u.Show(c, all, func() error {
		var err error
		if id == "" {
			err = u.vulnerabilityTable(&all, c.Bool("all"))
		} else {
			err = u.printVulnerability(&all, id)
		}
		if err != nil {
			return err
		}
		u.printUnknown(&all)
		u.printNextSteps(c.Context, api, &all)
		return nil
	})
}

func (u commands) vulnerabilityTable(all *core.Vulnerabilities, whole bool) error {
	t := table.New("VULNERABILITY", "SEVERITY", "", "FIXED IN", "SERVICES", "INSTANCES", "KNOWN", "DUE", "ADVISORIES")
	rows := 0
	for i := range all.Items {
		v := &all.Items[i]
		if v.Status != core.VulnerabilityOpen && !whole {
			continue
		}
		rows++
		t.Row(v.ID, u.severity(v.Severity), u.standing(v), table.List(english.Shorten(fixes(v.Services), 3)),
			table.List(english.Shorten(having(v), 3)), table.Number(v.Instances),
			table.Ago(v.Since), u.due(v.Due), dataAge(v.Services[0].Data))
	}
	if rows > 0 {
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
	} else {
		u.Tell("%s\n", describeNoFindings(all.Artifacts))
	}
	if hidden := len(all.Items) - rows; hidden > 0 {
		u.Tell("%s accepted or not affecting a service; -all shows them\n", english.CountOf(hidden, "more is", "more are"))
	}
	u.printFailedPatches(all)
	return nil
}

// describeNoFindings does not call clean what was not compared (I16).
func describeNoFindings(artifacts []core.ArtifactView) string {
	if slices.ContainsFunc(artifacts, func(a core.ArtifactView) bool { return len(a.Unknown) > 0 }) {
		return "it is not known whether there are open vulnerabilities: none was found, but not all could be compared"
	}
	return "no open vulnerabilities"
}

// printFailedPatches names the services whose vulnerabilities are accepted although no user has decided that.
func (u commands) printFailedPatches(all *core.Vulnerabilities) {
	said := map[string]bool{}
	for i := range all.Items {
		for j := range all.Items[i].Services {
			t := all.Items[i].Services[j].Triage
			if t == nil || t.Patch == "" || said[t.Service] {
				continue
			}

			said[t.Service] = true
			u.Tell("%s service %s is still vulnerable: patch %s has failed, and that is accepted until %s\n",
				u.Style.Warn("!"), t.Service, t.Patch, t.Until.Format(time.DateOnly))
		}
	}
}

// having lists the services that have the status of the vulnerability.
func having(v *core.VulnerabilityView) []string {
	var names []string
	for i := range v.Services {
		if s := &v.Services[i]; s.Status == v.Status && !slices.Contains(names, s.Where()) {
			names = append(names, s.Where())
		}
	}
	return names
}

func fixes(services []core.AffectedService) []string {
	var versions []string
	for i := range services {
		for _, version := range services[i].Fixed {
			if !slices.Contains(versions, version) {
				versions = append(versions, version)
			}
		}
	}
	return versions
}

func (u commands) severity(s core.AdvisorySeverity) string {
	switch s {
	case core.AdvisoryCritical:
		return u.Style.Bad(string(s))
	case core.AdvisoryHigh:
		return u.Style.Warn(string(s))
	}
	return string(s)
}

func (u commands) standing(v *core.VulnerabilityView) string {
	switch {
	case v.Status != core.VulnerabilityOpen:
		return u.Style.Faint(plainStatus(v.Status))
	case v.Exploited:
		return u.Style.Bad("exploited")
	}
	return ""
}

func plainStatus(s core.VulnerabilityStatus) string { return strings.ReplaceAll(string(s), "_", " ") }

func (u commands) due(t time.Time) string {
	switch left := time.Until(t); {
	case t.IsZero():
		return "–"
	case left <= 0:
		return u.Style.Bad(table.Span(-left) + " overdue")
	default:
		return "in " + table.Span(left)
	}
}

// dataAge formats the age of advisories.
func dataAge(t time.Time) string {
	if t.IsZero() {
		return "of unknown age"
	}
	return table.Span(time.Since(t)) + " old"
}

func (u commands) printVulnerability(all *core.Vulnerabilities, id string) error {
	if len(all.Items) == 0 {
		u.Tell("no running service is known to have %s\n", table.Clean(id))
		return nil
	}
	for i := range all.Items {
		v := &all.Items[i]
		u.Tell("%s   %s   %s\n", u.Style.Bold(v.ID), u.severity(v.Severity), u.standing(v))
		if len(v.Aliases) > 0 {
			u.Tell("also known as %s\n", table.Clean(strings.Join(v.Aliases, ", ")))
		}
		u.Say("\n")
		t := table.New("SERVICE", "REVISION", "PACKAGE", "VERSION", "FIXED IN", "INSTANCES", "KNOWN", "DUE", "STATUS",
			"ADVISORIES")
		for j := range v.Services {
			s := &v.Services[j]
			t.Row(s.Where(), strings.Trim(fmt.Sprint(s.Revisions), "[]"), table.Clean(s.Package),
				table.Clean(s.Version), table.List(s.Fixed), table.Number(len(s.Instances)),
				table.Ago(s.Since), u.due(s.Due), table.Clean(status(s)), dataAge(s.Data))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
	}
	return nil
}

// status describes the status of a vulnerability for a service, and who has set it.
func status(s *core.AffectedService) string {
	text := plainStatus(s.Status)
	switch {
	case s.Triage != nil:
		if !s.Triage.Until.IsZero() {
			text += " until " + table.Clock(s.Triage.Until)
		}
		text += fmt.Sprintf(" by %s: %s", s.Triage.By, s.Triage.Reason)
	case s.Excluded != nil:
		text += " by a VEX statement"
		if s.Excluded.By != "" {
			text += " of " + s.Excluded.By
		}
		if why := s.Excluded.Statement; why != "" {
			text += ": " + why
		} else if s.Excluded.Justification != "" {
			text += ": " + strings.ReplaceAll(s.Excluded.Justification, "_", " ")
		}
	}
	return text
}

// printUnknown lists the artifacts that may have unknown vulnerabilities, with each reason once, and the age of the
// advisories.
func (u commands) printUnknown(all *core.Vulnerabilities) {
	var reasons, sources []string
	places := map[string][]string{}
	for i := range all.Artifacts {
		a := &all.Artifacts[i]
		for _, reason := range a.Unknown {
			if a.Node != "" {
				reason = strings.ReplaceAll(reason, "node "+a.Node, "the node")
			}
			if places[reason] == nil {
				reasons = append(reasons, reason)
			}
			if !slices.Contains(places[reason], a.Where()) {
				places[reason] = append(places[reason], a.Where())
			}
		}
	}
	for _, reason := range reasons {
		u.Tell("%s %s may have more vulnerabilities: %s\n",
			u.Style.Warn("!"), english.Some(places[reason], 5), table.Clean(reason))
	}

	for i := range all.Sources {
		s := &all.Sources[i]
		sources = append(sources, fmt.Sprintf("%s: %s, imported %s", s.Name, dataAge(s.Built), table.Ago(s.Imported)))
	}
	if len(sources) > 0 {
		u.Tell("%s\n", u.Style.Faint("advisories from "+table.Clean(strings.Join(sources, "; "))))
	}
}

// printNextSteps says how to end the open vulnerabilities. A patch does not change a revision that was replaced.
func (u commands) printNextSteps(ctx context.Context, api *client.Client, all *core.Vulnerabilities) {
	services, _ := connect.All(ctx, api.Services, client.List{}) // without them, all count as serving
	steps := map[string]bool{}
	for i := range all.Items {
		for _, s := range all.Items[i].Services {
			if s.Status == core.VulnerabilityOpen {
				steps[nextStep(&s, services)] = true
			}
		}
	}

	for _, step := range slices.Sorted(maps.Keys(steps)) {
		u.Tell("%s\n", step)
	}
}

func nextStep(s *core.AffectedService, services []core.ServiceView) string {
	if s.Node != "" {
		return "to see what a patch of the machines would fix: instar patch plan -nodes"
	}

	for i := range services {
		svc := &services[i].Service
		switch {
		case svc.Name != s.Service, slices.Contains(s.Revisions, svc.Active), slices.Contains(s.Revisions, svc.Revision):
		case slices.Contains(s.Revisions, svc.Previous):
			return fmt.Sprintf("the warm revision %d of %s is vulnerable; to stop it: instar service retire %[2]s",
				svc.Previous, svc.Name)
		default:
			return "the vulnerable instances of " + svc.Name + " are of an old revision, and are stopping"
		}
	}
	return "to look for replacements: instar patch plan"
}
