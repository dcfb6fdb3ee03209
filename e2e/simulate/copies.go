package simulate

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	logjudge "github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// volumeOf returns the volume of a service; without an answer, it is on no node.
func (w *world) volumeOf(ctx context.Context, service string) core.VolumeView {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	if w.faults[w.sound(0)] != "" {
		return core.VolumeView{}
	}
	view, _ := w.api().Volume(ctx, service, "data")
	return view
}

// nodeOf returns the "$node" of a service's volume, that of its "$copy", or the "$spare" one that has neither.
// Without copies, the last two are the other nodes.
func (w *world) nodeOf(ctx context.Context, role, service string) string {
	view := w.volumeOf(ctx, service)
	if role == "$node" || len(w.nodes) == 1 {
		return view.Volume.Node
	}

	home := w.index(view.Volume.Node)
	other := (home + 1) % 3
	for _, c := range view.Copies {
		if c.Node != view.Volume.Node && c.Node != w.lostNode() {
			other = w.index(c.Node)
		}
	}
	if role == "$spare" {
		other = 3 - home - other
	}
	return fmt.Sprint("n", other+1)
}

// isWriterOff reports whether db cannot run on its node. An operator makes sure of that before a failover.
func (w *world) isWriterOff(ctx context.Context) bool {
	home := w.volumeOf(ctx, db).Volume.Node
	if home == "" {
		return false
	}
	i := w.index(home)
	hasData := slices.ContainsFunc(w.surveyDisk(i), func(p place) bool { return p.kind == inVolume })
	return w.faults[i] == lost || w.faults[i] == "vanish" || !hasData || w.failsWithoutVolume(ctx)
}

// failsWithoutVolume reports whether db has no healthy instance, and the status blames a volume that its node lacks.
func (w *world) failsWithoutVolume(ctx context.Context) bool {
	status, _ := w.api().Status(ctx) // without an answer it has no problems
	isBlamed := strings.Contains(problemsText(&status, ""), "its data is missing")
	return isBlamed && !slices.ContainsFunc(status.Services, isHealthyDatabase)
}

// awaitCopy waits until a copy of db has all writes so far. It must come if db serves, and another node has room.
func (p *player) awaitCopy(ctx context.Context) error {
	for began := time.Now(); ; {
		waited := time.Since(began)
		view := p.volumeOf(ctx, db)
		for _, c := range view.Copies {
			if isFresh := c.Age > 0 && c.Age.Std() < waited; isFresh && c.State == core.ReplicaCurrent {
				p.custody.isCopied = true
				return nil
			}
		}

		if !p.canCopy(ctx, &view) {
			return nil
		}
		if waited > p.patience || retry.Pause(ctx, time.Second/2) != nil {
			return violated("behind", "no copy becomes current, although a node has room: %+v", view.Copies)
		}
	}
}

func (p *player) canCopy(ctx context.Context, view *core.VolumeView) bool {
	if view.Replication == nil || !p.isHealed() {
		return false
	}
	if p.full[p.index(view.Volume.Node)] || !p.serves(ctx) {
		return false
	}

	status, _ := p.api().ClusterStatus(ctx) // without an answer it has no members
	for _, m := range status.Members {
		i := p.index(m.Member.Name)
		hasRoom := p.faults[i] == "" && !p.full[i]
		if hasRoom && m.Member.Drain == nil && m.Member.Name != view.Volume.Node {
			return true
		}
	}
	return false
}

// readFailovers tells the judge of the failovers in the log of a node.
func (p *player) readFailovers(ctx context.Context, at int) {
	if len(p.nodes) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	records, err := logjudge.Read(ctx, p.nodes[at].API)
	if err != nil { // there may have been one, with any loss
		p.judge.failovers[""] = failover{ended: time.Now()}
	}

	for _, record := range records {
		for _, op := range record.Txn.Ops {
			var m core.VolumeMove
			if op.Kind != core.KindVolumeMove || json.Unmarshal(op.Value, &m) != nil {
				continue
			}
			if m.Failover != nil && m.State == core.VolumeMoved {
				p.judge.failovers[m.Name] = failover{realTime(m.Failover.Taken), realTime(m.Ended), !m.Failover.Confirmed}
			}
		}
	}
}

var announcedLoss = regexp.MustCompile(`those after (\S+ \S+) UTC`)

// judgeClaim compares what a command has said at its exit code 0 with the volume of db.
func (p *player) judgeClaim(ctx context.Context, typed Step, r result) error {
	if typed.has("drain") && typed.has("-wait") && !typed.has("-interrupt") {
		view, err := p.nodes[p.sound(p.index(typed.Node))].API.Volume(ctx, db, "data")
		if err == nil && typed.has(view.Volume.Node) {
			return violated("drain", "%s exits with 0, and the node still has the volume of %s", typed, db)
		}
	}

	said := announcedLoss.FindStringSubmatch(r.stdout)
	if said == nil || !typed.has("failover") {
		return nil
	}
	after, err := time.Parse(time.DateTime, said[1])
	after = realTime(after)
	if move := p.volumeOf(ctx, db).Move; move != nil && move.Ended.After(after) {
		p.judge.announced[move.Name] = after
	}
	return err
}
