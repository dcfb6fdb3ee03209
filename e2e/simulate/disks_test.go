package simulate

import "testing"

func TestJudgeOfDisks(t *testing.T) {
	t.Parallel()
	both := []string{"1", "2"}
	home, copied := place{inVolume, "n1", "1", both}, place{inCopy, "n2", "a", both}
	backup, aside := place{inBackup, "", "b", both[:1]}, place{inSnapshot, "n2", "s", both}

	for name, c := range map[string]struct {
		custody        custody
		takenBack      string
		afterLoss, now []place
		check          string
	}{
		"the last copy is deleted": {afterLoss: []place{copied, backup}, now: []place{backup}, check: "disks"},
		"it is set aside":          {afterLoss: []place{copied, backup}, now: []place{aside}},
		"it follows a restore":     {takenBack: "2", afterLoss: []place{copied}, now: []place{backup}},
		"the undo is deleted":      {takenBack: "2", afterLoss: []place{aside}, now: []place{backup}, check: "disks"},
		"it is removed by name":    {custody: custody{named: []string{"s"}}, afterLoss: []place{aside}},
		"the loss took the write":  {afterLoss: []place{backup, {inTransit, "n2", "b", both}}, now: []place{backup}},
		"two nodes have data":      {custody: custody{isCopied: true}, now: []place{home, copied}},
		"one node has data":        {custody: custody{isCopied: true}, now: []place{home, backup}, check: "copies"},
	} {
		c.custody.writes = []string{"1", "2"}
		c.custody.release(c.afterLoss, func(write string) bool { return write != c.takenBack })
		wantCheck(t, name, c.custody.judge(c.now), c.check)
	}
}
