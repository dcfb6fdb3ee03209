package cluster

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// agentKinds are the kinds of objects that the agents of nodes write.
var agentKinds = map[core.Kind]bool{
	core.KindNode: true, core.KindDriver: true, core.KindInstanceStatus: true, core.KindRouteStatus: true,
	core.KindCheck: true, core.KindFinding: true, core.KindBill: true, core.KindMachine: true,
	core.KindVolumeStatus: true, core.KindBackupStatus: true, core.KindNodeSettings: true,
}

// nodePrefixed are the kinds whose ids begin with the node's name.
var nodePrefixed = map[core.Kind]bool{
	core.KindDriver: true, core.KindFinding: true, core.KindVolumeStatus: true, core.KindBackupStatus: true,
}

// Authorize refuses a transaction of another member that contains more than an agent's reports. Only the leader writes
// decisions. A node that was the leader until a moment ago may still send some.
func Authorize(peer string, txn *core.Txn) error {
	for i := range txn.Ops {
		op := &txn.Ops[i]
		own := true
		switch {
		case op.Kind == core.KindNode, op.Kind == core.KindMachine, op.Kind == core.KindNodeSettings:
			own = op.ID == peer
		case nodePrefixed[op.Kind]:
			own = strings.HasPrefix(op.ID, peer+"/")
		}
		if !agentKinds[op.Kind] || !own {
			e := core.Errorf(core.CodeUnavailable, "node %q may not write %s %q: only the leader does", peer, op.Kind, op.ID).
				WithHint("repeat the request")
			e.RetryAfter = 100 * time.Millisecond
			return e
		}
	}
	txn.Meta.Principal, txn.Meta.Origin = "agent:"+peer, peer
	return nil
}
