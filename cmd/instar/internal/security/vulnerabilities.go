package security

import (
	"fmt"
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
		return nil
	})
}

func (u commands) vulnerabilityTable(all *core.Vulnerabilities, whole bool) error {
	t := table.New("VULNERABILITY", "SEVERITY", "", "FIXED IN", "SERVICES", "INSTANCES", "KNOWN", "DUE", "DATA")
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
		u.Say("no open vulnerabilities\n")
	}
	if hidden := len(all.Items) - rows; hidden > 0 {
		u.Say("%s accepted or not affecting a service; -all shows them\n", english.CountOf(hidden, "more is", "more are"))
	}
	u.printFailedPatches(all)
	return nil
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
			u.Say("%s service %s is still vulnerable: patch %s has failed, and that is accepted until %s\n",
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
		u.Say("no running service is known to have %s\n", table.Clean(id))
		return nil
	}
	for i := range all.Items {
		v := &all.Items[i]
		u.Say("%s   %s   %s\n", u.Style.Bold(v.ID), u.severity(v.Severity), u.standing(v))
		if len(v.Aliases) > 0 {
			u.Say("also known as %s\n", table.Clean(strings.Join(v.Aliases, ", ")))
		}
		u.Say("\n")
		t := table.New("SERVICE", "REVISION", "PACKAGE", "VERSION", "FIXED IN", "INSTANCES", "KNOWN", "DUE", "STATUS", "DATA")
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

// printUnknown lists the artifacts that may have unknown vulnerabilities, and the age of the advisories.
func (u commands) printUnknown(all *core.Vulnerabilities) {
	for i := range all.Artifacts {
		if a := &all.Artifacts[i]; len(a.Unknown) > 0 {
			u.Say("%s %s may have more vulnerabilities: %s\n",
				u.Style.Warn("!"), a.Where(), table.Clean(strings.Join(a.Unknown, "; ")))
		}
	}
	for i := range all.Sources {
		s := &all.Sources[i]
		u.Say("%s\n", u.Style.Faint(fmt.Sprintf("advisories %s: %s, imported %s",
			table.Clean(s.Name), dataAge(s.Built), table.Ago(s.Imported))))
	}
}
