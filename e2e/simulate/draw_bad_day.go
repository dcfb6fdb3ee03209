package simulate

import "strings"

// In the lines of a bad day, HOME, COPY and SPARE are nodes by what they have of db, and ANY is one of them. FILE is a
// new version of db, WIDER one with a second volume, and # a new number.
var (
	// chores come before a loss. Those in the background are hit by it.
	chores = []string{
		"volume move shop-db -to COPY -yes", "volume move shop-db -to SPARE -yes",
		"volume move shop-db -to COPY -yes &; sleep MOMENT", "volume move shop-db -to SPARE -yes &; sleep MOMENT",
		"volume snapshot shop-db > $s#",
		"volume snapshot shop-db > $s#; volume restore shop-db $s# -yes",
		"volume snapshot shop-db > $s#; volume restore shop-db $s# -yes &; sleep MOMENT",
		"backup create > $b#", "backup create &; sleep MOMENT",
		"backup restore shop-db -yes", "backup restore shop-db -yes &; sleep MOMENT",
		"apply -yes FILE", "apply -yes -detach WIDER; sleep MOMENT", "apply -yes WIDER; backup create > $b#; apply -yes FILE",
		"node drain HOME -wait", "volume accept-loss shop-db -yes",
	}
	// pasts come before all that.
	pasts = []string{
		"service delete shop-db -yes -wait; apply -yes FILE", "damage-copy verify", "damage-copy move",
		"clock-ahead all; backup create > $p#; apply -yes FILE; clock-right; backup create > $q#",
		"clock-ahead ANY; await-copy; backup create > $p#; clock-right",
		"clock-ahead ANY",
	}
	// losses have MEANWHILE where the operator reacts.
	losses = []string{
		"lose HOME; sleep 9s; MEANWHILE", "lose HOME; sleep 9s; MEANWHILE", "lose ANY; MEANWHILE",
		"wipe HOME; heal; MEANWHILE", "wipe ANY; sleep 9s; MEANWHILE", "vanish HOME; sleep 9s; MEANWHILE",
		"fill ANY; MEANWHILE; await-copy",
		"service scale shop-db 0 -wait; node drain SPARE; node drain COPY; node drain HOME -wait; service scale shop-db 1",
		"break-store all; MEANWHILE",
		"backup create > $a#; backup create > $b#; break-store index; backup remove $a# -yes; MEANWHILE",
		"blackout; sleep MOMENT", "blackout; lose NODE; heal; MEANWHILE",
	}
	reactions = []string{
		"backup restore shop-db -yes", "backup restore shop-db -yes", "backup restore shop-db -yes",
		"volume failover shop-db -yes", "volume failover shop-db -yes", "cluster remove $lost -wait",
		"backup create > $c#", "apply -yes -detach FILE", "volume move shop-db -to COPY -yes",
		"volume snapshot shop-db > $s#", "service restart shop-db",
	}
)

// drawBadDay draws a short history about the data of db: twice, work is followed by a loss and its repair.
func (d *drawer) drawBadDay() History {
	d.Nodes, d.IsBadDay = 3, true
	edits := d.pick("", "manual", "manual", "manual", "automatic", "automatic") + " patient"
	if d.IntN(3) == 0 {
		d.IsSlow, edits = true, edits+" heavy"
	}

	add := func(choices ...string) {
		lines := strings.Replace(d.pick(choices...), "MEANWHILE", d.pick(reactions...), 1)
		lines = strings.Replace(lines, "ANY", d.pick("HOME", "COPY", "COPY", "SPARE"), 1)
		lines = strings.NewReplacer("HOME", "$node-of-"+db, "COPY", "$copy-of-"+db, "SPARE", "$spare-of-"+db,
			"WIDER", d.file(db, edits, "wider"), "FILE", d.file(db, edits, "narrow"), "NODE", d.node(),
			"MOMENT", d.pick("100ms", "300ms", "1s", "2s"), "#", d.next()).Replace(lines)
		d.Steps = append(d.Steps, d.stepsOf("admin: "+strings.ReplaceAll(lines, "; ", "; admin: "))...)
	}

	add("apply -yes FILE; backup init $DIR/backups -password-file password")
	if d.IntN(5) > 0 {
		add("backup create > $b#")
	}
	add(pasts...)
	for range 2 {
		add("await-copy")
		for range 1 + d.IntN(2) {
			add(chores...)
		}
		add(losses...)
		add("follow-advice", "follow-advice upward")
	}
	if d.IntN(2) == 0 {
		add("backup create > $b#; lose-site ANY", "lose-site ANY", "backup create > $b#; lose-site other")
	}
	if d.IntN(2) == 0 {
		add("backup create > $d#; backup drill shop-db -from $d#", "backup create > $d#; apply -rehearse FILE")
	}
	return d.History
}
