package problems

import (
	"strconv"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Only an operator deletes checkpoints and values of secrets (I15), and every node has them in its memory. More than
// these amounts are a notice, because they usually come from a script that never cleans up.
const (
	pileCount = 1000
	pileBytes = 16 << 20
)

func checkpointPileRisks(v *state.View) []core.Risk {
	var oldest core.Checkpoint
	count := 0
	for _, c := range state.Checkpoints.All(v) {
		if count == 0 || c.Seq < oldest.Seq {
			oldest = c
		}
		count++
	}
	if count <= pileCount {
		return nil
	}

	return []core.Risk{about("checkpoints", risk(core.ProblemPilesUp, core.SeverityNotice,
		core.Hintf("delete those that you no longer need, such as the oldest: %s",
			core.Command("checkpoint delete", oldest.Name)),
		"the cluster has %d checkpoints", count))}
}

func secretPileRisks(v *state.View) (out []core.Risk) {
	for name, secret := range state.Secrets.All(v) {
		count, size, oldest := 0, 0, secret.Value
		for _, value := range state.SecretValues.Prefix(v, name+"/") {
			if value.Destroyed.IsZero() {
				count, size, oldest = count+1, size+len(value.Sealed), min(oldest, value.Number)
			}
		}
		if count <= pileCount && size <= pileBytes {
			continue
		}

		hint := core.Hintf("remove those that no rollback needs, such as the oldest: %s",
			core.Command("secret remove", name, "-value", strconv.Itoa(oldest)))
		out = append(out, about("secret/"+name, risk(core.ProblemPilesUp, core.SeverityNotice, hint,
			"secret %s has %d values, with %d KiB", name, count, size>>10)))
	}
	return out
}
