package simulate

import (
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// judgePast checks that a cluster at rest can account for its history.
func (p *player) judgePast(ctx context.Context) error {
	for _, judge := range []func(context.Context) error{
		p.judgeEvidence, p.judgeReport, p.judgeClock, p.judgeLosses, p.judgeLastBackup,
	} {
		if err := judge(ctx); err != nil {
			return err
		}
	}
	return nil
}

// lacksVolumeCommand reports whether a step needs a command of level 12, and the programs are older.
func (w *world) lacksVolumeCommand(ctx context.Context, s Step) bool {
	isNew := s.has("volume") && (s.has("verify") || s.has("accept-loss"))
	return isNew && !strings.Contains(w.instar(ctx, 0, parseStep("volume -help"), patience).stdout, s.Words[1])
}

// demand types commands that must succeed.
func (p *player) demand(ctx context.Context, check string, lines ...string) error {
	for _, line := range lines {
		if r := p.instar(ctx, p.sound(0), parseStep(line), patience); r.exit != 0 {
			return violated(check, "instar %s exits with %d: %s%s", line, r.exit, r.stdout, r.stderr)
		}
	}
	return nil
}

func (p *player) judgeReport(ctx context.Context) error {
	return p.demand(ctx, "report", "report create -framework soc2 -from 24h -out report.html",
		"audit export audit.log", "report verify -log audit.log report.html")
}

// noteNamedLosses asks the status about the automatic failovers that it has not named yet.
func (p *player) noteNamedLosses(ctx context.Context) {
	if len(p.unnamedLosses()) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	status, _ := p.api().Status(ctx) // without an answer it names nothing
	for _, r := range status.Risks {
		if r.Code == core.ProblemWritesLost && r.Service == db {
			p.namedLosses = union(p.namedLosses, r.Subject)
		}
	}
}

func (p *player) unnamedLosses() (moves []string) {
	for name, f := range p.judge.failovers {
		if f.isAutomatic && !slices.Contains(p.namedLosses, name) {
			moves = append(moves, name)
		}
	}
	return moves
}

// judgeLosses demands that the status has named each loss that no operator has confirmed.
func (p *player) judgeLosses(ctx context.Context) error {
	p.readFailovers(ctx, p.sound(0))
	p.noteNamedLosses(ctx)
	if moves := p.unnamedLosses(); len(moves) > 0 {
		return violated("loss", "the status has never named the writes that the failovers %v have lost", moves)
	}

	name := p.lostNode()
	if name == "" {
		return nil
	}
	cluster, err := p.api().ClusterStatus(ctx)
	if err != nil {
		return err
	}
	status, err := p.api().Status(ctx)
	if err != nil {
		return err
	}

	isMember := slices.ContainsFunc(cluster.Members, func(m core.MemberView) bool {
		return m.Member.Name == name && m.Member.State == core.MemberActive
	})
	if isMember && !slices.ContainsFunc(status.Risks, func(r core.Risk) bool { return r.Node == name }) {
		return violated("loss", "the status does not name the lost node %s", name)
	}
	return nil
}

var lastRestore = parseStep("admin@n1 instar backup restore " + db + " -yes")

// judgeLastBackup restores db without -from. The next customer must find the data of the backup that was made last.
func (p *player) judgeLastBackup(ctx context.Context) error {
	p.store.read(ctx)
	if len(p.store.backups) == 0 || !p.answers[db] {
		return nil
	}

	if _, err := p.typeAside(ctx, lastRestore); err != nil {
		return err
	}
	_, violation := p.visit(ctx, db, commandLimit)
	return violation
}
