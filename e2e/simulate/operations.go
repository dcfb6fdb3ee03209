package simulate

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// operation is a command or a fault.
type operation struct {
	name string // the first words of its lines
	uses string // the ids of the API's operations that change something
	// draw returns its line, with those that lead to it and follow it. nil: only other operations draw it.
	draw func(*drawer) string
	// promise tells the judge what the command may change, and what exit code 0 means. nil: customers see no change.
	promise func(*claim)
	cause   func(w *world, ctx context.Context, target string) error // of a fault

	isRoutine  bool // several commands, or none: see player.routine
	isLoss     bool // data may be gone with a disk
	needsNodes bool
	isNew      bool // level 7 lacks it, or one of its flags
	isNewest   bool // level 10 lacks it, so its programs skip the step
	isSeamless bool // no request fails while it succeeds (I8)
}

// operations has everything that the operator does. Each history has the first one.
var operations = []operation{
	{
		name: "apply", uses: "plan apply", promise: applies, isSeamless: true,
		draw: oneOf("apply -yes FILE", "apply -yes FILE", "apply -yes FILE", "apply -yes -detach FILE"),
	},
	{
		name: "rollback", uses: "rollback-service", promise: rollsBack, isSeamless: true,
		draw: oneOf("rollback SERVICE", "rollback SERVICE -to 1", "apply -yes FILE; rollback DATA -restore-data"),
	},
	{
		name: "service restart", uses: "restart-service", isSeamless: true,
		draw: oneOf("service restart SERVICE", "service restart SERVICE -wait"),
	},
	{
		name: "service scale", uses: "scale-service", promise: scales,
		draw: oneOf("service scale SERVICE 0 -wait; service scale SERVICE 1 -wait", "service scale SERVICE 3 -wait"),
	},
	{name: "service retire", uses: "retire-service", isNew: true, draw: oneOf("service retire SERVICE")},
	{
		name: "service delete", uses: "delete-service", promise: deletes,
		draw: oneOf("service delete SERVICE -yes -wait; apply -yes FILE"),
	},
	{
		name: "instance replace", uses: "replace-instance", isSeamless: true,
		draw: oneOf("instance replace $instance-of-SERVICE -wait"),
	},
	{
		name: "rollout", promise: steers, draw: drawRollout,
		uses: "abort-rollout pause-rollout resume-rollout promote-rollout approve-rollout reject-rollout",
	},
	{name: "task", uses: "run-task", draw: drawTask},
	{
		name: "run -volumes", uses: "open-session", isNew: true, isNewest: true,
		draw: oneOf(repairLine, "service scale shop-db 0 -wait; "+repairLine+"; service scale shop-db 1 -wait"),
	},

	{name: "environment copy", uses: "copy-environment", draw: drawEnvironment},
	{name: "environment remove", uses: "remove-environment"},
	{name: "rollback -environment", uses: "rollback-environment", promise: returns, draw: drawEnvironment},
	{name: "checkpoint create", uses: "create-checkpoint"},
	{
		name: "checkpoint restore", uses: "plan-return return", promise: returns,
		draw: oneOf("checkpoint create c#; apply -yes FILE; checkpoint restore c# -yes"),
	},

	{
		name: "secret set", uses: "set-secret", promise: setsSecret, isSeamless: true,
		draw: oneOf("secret set TEAM-key < TEAM-#", "TEAM: secret set TEAM-key < TEAM-#",
			"secret set TEAM-key < TEAM-#-wrong; secret set TEAM-key < TEAM-#-wrong; secret set TEAM-key < TEAM-#"),
	},
	{name: "secret rotate-key", uses: "rotate-secret-keys", draw: oneOf("secret rotate-key")},
	{name: "policy apply", uses: "plan-policies apply-policies", promise: setsPolicy, draw: drawPolicy},
	{name: "theft", draw: drawTheft},        // its lines are those of other operations
	{name: "same-name", draw: drawSameName}, // and so are these
	{name: "token", uses: "create-token revoke-token"},
	{name: "checkpoint delete", uses: "delete-checkpoint"},
	{name: "policy delete", uses: "delete-policy", promise: func(c *claim) { c.hasPolicy = false }},

	{name: "volume snapshot", uses: "save-volumes", promise: saves, draw: oneOf("volume snapshot DATA > $s#")},
	{name: "volume remove"},
	{name: "volume snapshot remove", uses: "remove-volume-snapshot"},
	{
		name: "volume restore", uses: "restore-volumes", promise: restores,
		draw: oneOf("volume snapshot DATA > $s#; volume restore DATA $s# -yes",
			"volume snapshot DATA > $s#; volume restore DATA $s# -yes; volume snapshot remove DATA $s# -yes"),
	},
	{
		name: "volume move", uses: "move-volumes cancel-volume-move", needsNodes: true, isNew: true,
		draw: oneOf("volume move DATA -to NODE -yes", "volume move DATA -to NODE -yes; volume move DATA -cancel"),
	},
	{
		name: "volume failover", uses: "fail-over-volumes", needsNodes: true, isNew: true,
		draw: oneOf("vanish $node-of-shop-db; sleep 7s; admin: volume failover shop-db -yes; heal"),
	},
	{name: "volume verify", uses: "verify-volumes", needsNodes: true, isNew: true, draw: oneOf("volume verify DATA")},
	{name: "backup init", uses: "init-backup-repository"},
	{name: "backup resume", uses: "resume-backups"},
	{name: "backup create", uses: "create-backup", promise: saves},
	{
		name: "backup restore", uses: "restore-from-backup", promise: restores, isNew: true,
		draw: oneOf(backupLines + "; backup restore DATA -from $b# -yes"),
	},
	{name: "backup restore -all", promise: restoresSite},
	{name: "backup remove", uses: "remove-backup"},
	{
		name: "backup drill", uses: "drill-backup", isNew: true, isNewest: true, isSeamless: true,
		draw: oneOf(backupLines+"; backup drill", backupLines+"; backup drill SERVICE -from $b#"),
	},
	{
		name: "apply -rehearse", uses: "rehearse", promise: rehearses, isNew: true, isNewest: true, isSeamless: true,
		draw: oneOf(backupLines + "; apply -rehearse FILE"),
	},
	{name: "snapshot save"},
	{
		name: "snapshot restore", uses: "restore", promise: restoresCluster,
		draw: oneOf("snapshot save f#; apply -yes FILE; "+restoreLines, "snapshot save f#; secret rotate-key; "+restoreLines),
	},
	{
		name: "recovery approve", uses: "approve-recovery", promise: returns,
		draw: oneOf("snapshot save f#; " + restoreLines + " -destroy-unknown"),
	},

	{
		name: "node drain", uses: "drain-node undrain-node", needsNodes: true, isNew: true,
		draw: oneOf("node drain NODE; node drain NODE -undo", "node drain NODE -interrupt -wait; node drain NODE -undo"),
	},
	{name: "service rebalance", uses: "rebalance", draw: oneOf("service rebalance -yes"), needsNodes: true},
	{
		name: "cluster certificate renew", uses: "renew-certificate rotate-authority", needsNodes: true,
		draw: oneOf("cluster certificate renew NODE", "cluster certificate renew -ca"),
	},
	{name: "kill", cause: (*world).kill, draw: oneOf("kill NODE; heal")},
	{name: "vanish", cause: (*world).vanish, draw: oneOf("vanish NODE; heal")},
	{name: "pause", cause: (*world).pause, draw: oneOf("pause NODE; sleep 3s; heal"), needsNodes: true},
	{name: "isolate", cause: (*world).isolate, draw: oneOf("isolate NODE; sleep 9s; heal"), needsNodes: true},
	{name: "kill-drivers", cause: (*world).killDrivers, draw: oneOf("kill-drivers NODE")},
	{name: "kill-instance", cause: (*world).killInstance, draw: oneOf("kill-instance SERVICE")},
	{name: "clock-ahead", cause: (*world).clockAhead, isNew: true, draw: drawWrongClock},
	{name: "clock-behind", cause: (*world).clockBehind},
	{name: "clock-right", cause: (*world).clockRight},
	{name: "heal", cause: (*world).heal},
	{name: "sleep", cause: (*world).sleep},
	{name: "type-hints", isRoutine: true},
	{name: "crowd", isRoutine: true, isNew: true, draw: drawCrowd},
	{name: "count-requests", isRoutine: true},

	// Only hints lead to this.
	{name: "policy except", promise: exceptsService},

	// Only bad days have these.
	{name: "cluster remove", uses: "remove-member"},
	{name: "volume accept-loss", uses: "accept-volume-loss"},
	{name: "lose", cause: (*world).lose, isLoss: true},
	{name: "wipe", cause: (*world).wipe, isLoss: true},
	{name: "fill", cause: (*world).fill},
	{name: "break-store", cause: (*world).breakStore},
	{name: "blackout", cause: (*world).blackout},
	{name: "lose-site", isRoutine: true, isLoss: true},
	{name: "damage-copy", isRoutine: true},
	{name: "await-copy", isRoutine: true},
	{name: "follow-advice", isRoutine: true},
}

const (
	backupLines  = "backup init $DIR/backups -password-file password; backup resume; backup create > $b#"
	repairLine   = "run -volumes shop-db -- ./witness repair"
	restoreLines = "snapshot restore f# -yes; sleep 2s; recovery approve -yes"
)

// operationOf returns the operation with the longest name that begins a step; nil: none.
func operationOf(s Step) (found *operation) {
	if i := slices.IndexFunc(partialFaults, func(o operation) bool { return o.name == s.Words[0] }); i >= 0 {
		return &partialFaults[i]
	}

	for i := range operations {
		o, name := &operations[i], strings.Fields(operations[i].name)
		if slices.Equal(name, s.Words[:min(len(name), len(s.Words))]) && (found == nil || len(o.name) > len(found.name)) {
			found = o
		}
	}
	return found
}

func drawRollout(d *drawer) string {
	service := d.service()
	edit, steps, _ := strings.Cut(d.pick("late,abort", "canary,abort", "canary,pause abort", "canary,promote",
		"canary,pause resume", "approval,approve", "approval,reject"), ",")
	lines := "apply -yes -detach " + d.file(service, edit) + d.pick("", "; sleep 1s")
	for step := range strings.FieldsSeq(steps) {
		lines += "; rollout " + step + " " + service
	}
	return lines
}

func drawEnvironment(d *drawer) string {
	both := func(edit string) string {
		return "admin: apply -yes " + d.file(web, edit) + " " + d.file(api, "together", edit)
	}
	team := d.pick("shop", "blog")
	return both("") + "; " + d.pick(
		fmt.Sprintf("%s: environment copy shop -as %[1]s-x -host x.test%s; environment remove %[1]s-x -yes",
			team, d.ifNew(" -yes", "")),
		both(d.pick("", "late", "crash"))+"; rollback -environment shop",
		both("approval")+" -detach; sleep 1s; rollout approve shop-web")
}

// drawSameName makes something, deletes it, and makes it again.
func drawSameName(d *drawer) string {
	again := func(create, remove string) string { return create + "; " + remove + "; " + create }
	switch d.IntN(4) {
	case 0:
		return "admin: apply -yes " + d.file(web) + " " + d.file(api, "together") + "; " +
			again("environment copy shop -as shop-y -host y.test"+d.ifNew(" -yes", ""),
				"environment remove shop-y -services -yes -wait")
	case 1:
		return again("token create guest -role viewer; checkpoint create same; policy apply -yes policy.hcl",
			"token revoke guest; checkpoint delete same; policy delete deadline")
	}
	return oneOf(again("apply -yes FILE", "service delete SERVICE -yes -wait"))(d)
}

// drawWrongClock does the same work under a wrong clock, and after its correction.
func drawWrongClock(d *drawer) string {
	work := d.pick("apply -yes FILE", "apply -yes -detach FILE", "volume snapshot DATA > $s#", backupLines)
	wrong := d.pick("clock-ahead NODE", "clock-ahead all", "clock-behind NODE")
	return oneOf(wrong+"; "+work)(d) + "; clock-right; " + oneOf(work)(d)
}

func drawTask(d *drawer) string {
	return "apply -yes " + d.file(web, "calls task") + "; task run shop-web migrate"
}

func drawPolicy(d *drawer) string {
	return "policy apply -yes policy.hcl; apply -yes " + d.file(d.service(), "forbidden")
}

// drawTheft lets one team declare a service with something of the other.
func drawTheft(d *drawer) string {
	file := d.file(thief, d.pick("their-secret", "their-route", d.ifNew("their-volume", "their-route")))
	return "blog: apply -yes " + file + "; blog: secret set shop-key < blog-" + d.next()
}
