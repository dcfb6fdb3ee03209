package report

import (
	"testing"

	"github.com/instarhq/instar/core"
)

func TestServiceIsDeletedAndAppliedAgain(t *testing.T) {
	n, l := newNode(t), newLog(t, "dev/4f1c/1")
	l.write("agent:n1", "agent.report", "", put(t, core.KindNode, "n1", core.Node{Format: 1, Name: "n1", Key: n.key}))
	for day := 2; day <= 3; day++ {
		l.on(day)
		l.deploy("local:root", "", 1)
		l.write("controller", "rollout.succeed", "", put(t, core.KindRollout, "shop/1", core.Rollout{
			Format: 1, Service: "shop", Number: 1, To: 1, Phase: core.RolloutSucceeded, Started: l.now,
		}))
		l.write("local:root", "service.delete", "",
			gone(core.KindService, "shop"), gone(core.KindRevision, "shop/1"), gone(core.KindRollout, "shop/1"))
	}

	r := n.build(t, l, nil)
	rollouts := rows(r, "rollouts")
	if _, err := Verify(reopen(t, n.seal(t, r).HTML()), n.trust); err != nil || len(rollouts) != 2 {
		t.Fatalf("the rollouts are %+v: %v", rollouts, err)
	}

	rollouts[1] = rollouts[0]
	if _, err := Verify(reopen(t, n.seal(t, r).HTML()), n.trust); err == nil {
		t.Error("a report verifies that lists one rollout twice")
	}
}

func TestMemberJoinsAgain(t *testing.T) {
	n, l := newNode(t), newLog(t, "dev/4f1c/1")
	l.write("agent:n1", "agent.report", "", put(t, core.KindNode, "n1", core.Node{Format: 1, Name: "n1", Key: n.key}))
	m := core.Member{Format: 1, Name: "n2"}
	for i, state := range []core.MemberState{core.MemberActive, core.MemberRemoved, core.MemberActive} {
		l.on(2 + i)
		m.State, m.Since = state, l.now
		if state == core.MemberActive {
			m.Joined = l.now
		}
		l.write("controller", "cluster.update", "", put(t, core.KindMember, "n2", m))
	}

	r := n.build(t, l, nil)
	members := rows(r, "members")
	_, err := Verify(reopen(t, n.seal(t, r).HTML()), n.trust)
	if err != nil || len(members) != 2 || members[0].Values["state"] != "removed" {
		t.Errorf("the members are %+v: %v", members, err)
	}
}
