package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (s *session) up(ctx context.Context) error {
	plan, err := s.planUp(ctx)
	if err != nil {
		return err
	}
	s.printUpPlan(plan)
	if s.c.Bool("plan") {
		return s.Show(s.c, plan, func() error { return nil })
	}
	if slices.ContainsFunc(plan.Nodes, func(n nodePlan) bool { return len(n.Steps) > 0 }) {
		if err := s.Confirm(s.c, "Set up these machines?"); err != nil {
			return err
		}
	}
	status, err := s.form(ctx, plan)
	if err == nil {
		plan.Context, err = s.login(ctx, plan, status)
	}
	if err != nil {
		return withHint(err, "remove the cause; the same command then continues")
	}
	return s.Done(s.c, plan, "cluster %q has %s, and tolerates the loss of %s", plan.Cluster,
		english.Count(len(status.Members), "node"), english.Count(status.Tolerates, "voter"))
}

func (s *session) planUp(ctx context.Context) (*upPlan, error) {
	destinations, err := remote.Destinations(s.c.Args().Slice())
	if err != nil {
		return nil, err
	}
	planner := upPlanner{name: s.c.String("name"), installsPrograms: s.c.Bool("install-programs")}
	if err := core.CheckName("cluster", planner.name); err != nil && s.c.IsSet("name") {
		return nil, ui.Usage("%v", err)
	}
	planner.network, err = netip.ParsePrefix(s.c.String("network"))
	if err != nil && s.c.IsSet("network") {
		return nil, ui.Usage("%q is not a valid network (example: 10.0.0.0/24)", s.c.String("network"))
	}
	if s.c.IsSet("package") {
		s.file, err = readPackage(s.c.String("package"))
		if err != nil {
			return nil, err
		}
	}
	settings, err := s.openSettings()
	if err != nil {
		return nil, err
	}
	machines, err := s.inspectAll(ctx, destinations)
	if err != nil {
		return nil, withHint(err, nothingChanged)
	}
	if s.c.IsSet("witness") {
		if err := markWitness(machines, s.c.String("witness")); err != nil {
			return nil, ui.Usage("%v", err)
		}
	}
	bare := slices.DeleteFunc(slices.Clone(machines), (*machine).hasInstar)
	if err := s.fetchPackages(ctx, bare, "add -package FILE"); err != nil {
		return nil, err
	}

	planner.status, _ = s.clusterStatus(ctx, machines) // the planner refuses what needs a status
	plan, err := planner.plan(machines)
	if err != nil {
		return nil, withHint(err, nothingChanged)
	}

	if settings != nil {
		if err := settings.checkNewDir(machines); err != nil {
			return nil, err
		}
		plan.settings, settings.status = settings, planner.status
		if err := settings.planSettings(ctx, plan); err != nil {
			return nil, withHint(err, nothingChanged)
		}
	}
	return plan, nil
}

func (s *session) printUpPlan(plan *upPlan) {
	s.Say("cluster %q\n", plan.Cluster)
	if plan.settings != nil && plan.settings.isNewDir {
		s.Say("  + write the default settings into %s, which has none yet\n", plan.settings.dir.Path)
	}
	for _, n := range plan.Nodes {
		s.Say("%s   %s at %s   ssh %s\n", s.Style.Bold(n.Node), n.Role, n.Address, n.SSH)
		if n.machine.isWitness {
			s.Say("    a witness: it votes, and runs no services or routes\n")
		}
		offer := n.machine.offer
		if offer != nil && offer.version != offer.installed && !slices.Contains(n.Steps, stepInstall) {
			s.Say("    keeps version %s; `instar cluster upgrade` changes it\n", n.machine.version)
		}
		for _, step := range n.Steps {
			s.Say("  + %s\n", n.describe(step))
		}
		if len(n.Steps) == 0 {
			s.Say("    nothing to do\n")
		}
		s.printLacks(&n)
	}
}

func (n *nodePlan) describe(step step) string {
	switch step {
	case stepInstall:
		return "install instar " + n.machine.offer.version
	case stepPrograms:
		return "install " + strings.Join(n.Lacks, ", ")
	case stepValidate:
		return "send the drivers of the directory, and validate its settings"
	case stepConfigure:
		if n.change != nil {
			return "write " + configFile + ", and add the node to the directory"
		}
		return fmt.Sprintf("write %s, with the API on port %d", configFile, apiPort)
	case stepCheck:
		return "check the machine"
	case stepStart:
		return "start instard"
	case stepInit:
		return "create the cluster"
	default:
		return "join the cluster"
	}
}

// form runs each step on all machines before the next one. So no daemon starts while a machine has a problem.
func (s *session) form(ctx context.Context, plan *upPlan) (status *core.ClusterStatus, err error) {
	for _, step := range allSteps {
		for _, n := range plan.Nodes {
			if !slices.Contains(n.Steps, step) {
				continue
			}
			s.Say("%s: %s\n", n.Node, n.describe(step))
			if err := s.runStep(ctx, plan, &n, step); err != nil {
				return nil, err
			}
		}
	}
	err = s.await(ctx, "the nodes", func(ctx context.Context) (err error) {
		status, err = ask[core.ClusterStatus](ctx, s, plan.Nodes[0].machine, "cluster", "status")
		for i := 0; err == nil && i < len(plan.Nodes); i++ {
			err = checkReady(status, plan.Nodes[i].Node)
		}
		return err
	})
	return status, err
}

// enableCommand is part of stepStart, so up does not print the advice of instard check to run it.
const enableCommand = "systemctl enable instard.service"

// configureScript replaces the file $1 atomically with the $2 bytes on standard input.
const configureScript = `mkdir -p "${1%/*}"; umask 027; cat >"$1.new"; [ "$(wc -c <"$1.new")" = "$2" ]
sync "$1.new"; mv "$1.new" "$1"`

func (s *session) writeConfig(ctx context.Context, m *machine, text []byte) error {
	_, err := s.shell.Run(ctx, m.destination, remote.Script{
		Title: "write " + configFile, Text: configureScript, Args: []string{configFile, fmt.Sprint(len(text))},
		Input: bytes.NewReader(text),
	})
	return err
}

func (s *session) runStep(ctx context.Context, plan *upPlan, n *nodePlan, step step) error {
	m, first := n.machine, plan.Nodes[0].machine
	var script remote.Script
	switch step {
	case stepInstall:
		return s.install(ctx, m)
	case stepPrograms:
		return s.installPrograms(ctx, m)
	case stepValidate:
		return plan.settings.validateNew(ctx, n.change)
	case stepConfigure:
		if n.change != nil {
			return plan.settings.configureNew(ctx, n.change)
		}
		return s.writeConfig(ctx, m, []byte(renderConfig(m, plan.Cluster, n.Address)))
	case stepCheck:
		return s.checkHost(ctx, m)
	case stepStart:
		script = remote.Script{Title: "systemctl restart instard", Text: enableCommand + "\n" + restartScript}
	case stepInit:
		script = m.command("cluster", "init", "-name", plan.Cluster)
		script.Text = locked + script.Text
	case stepJoin:
		token, err := s.shell.Run(ctx, first.destination,
			first.command("cluster", "token", "create", "-q", "-node", n.Node, "-role", string(n.Role), "-expires", "10m"))
		if err != nil {
			return err
		}
		script = m.command("cluster", "join", "-timeout", s.c.Duration("timeout").String(), "-")
		script.Text, script.Input = locked+script.Text, strings.NewReader(token)
	}
	_, err := s.shell.Run(ctx, m.destination, script)
	return err
}

// checkHost prints the warnings and problems of instard check. A problem is an error.
func (s *session) checkHost(ctx context.Context, m *machine) error {
	out, err := s.shell.Run(ctx, m.destination,
		remote.Script{Title: "instard check", Text: "instard check -o json -config " + configFile})
	var report struct {
		Findings []struct{ Status, Message, Command string }
	}
	_ = json.Unmarshal([]byte(out), &report) // without a report, err has the reason
	for _, f := range report.Findings {
		if f.Status != "warning" && f.Status != "problem" || f.Command == enableCommand {
			continue
		}
		s.Say("  %s: %s\n", s.Style.Warn(f.Status), f.Message)
		if f.Command != "" {
			s.Say("    %s# %s\n", m.name, f.Command)
		}
	}
	return err
}
