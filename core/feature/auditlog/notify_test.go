package auditlog_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
)

// People get each notice once, also after a change of the leader, and only those that need them.
func TestNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{Content: core.StreamNotices})
		var messages []string
		c.to.answers(func(d *receiver.Delivery) error {
			for i := range d.Notices {
				messages = append(messages, d.Notices[i].Message)
			}
			return nil
		})
		r := core.Rollout{Format: 1, Service: "shop", Number: 1, To: 1, Phase: core.RolloutProvisioning}
		put := func(phase core.RolloutPhase) {
			r.Phase = phase
			c.update(func(tx *state.Tx) { state.Rollouts.Put(tx, r.ID(), r) })
		}
		c.lead("n1", time.Minute, func() {
			put(core.RolloutProvisioning)
			put(core.RolloutApproving)
			c.write(20)
		})
		c.lead("n2", time.Minute, func() { put(core.RolloutFailed) })
		if len(messages) != 2 || !strings.Contains(messages[0], "waits for an approval") ||
			!strings.Contains(messages[1], "has failed") {
			t.Errorf("notices: %q", messages)
		}
		if taken := c.to.taken(); len(taken) != 0 {
			t.Errorf("records were sent, too: %v", taken)
		}
	})
}

// A lost node causes a flood of notices. A chat system gets them in messages that it accepts, and the one that needs a
// person is among them.
func TestFloodOfNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{Content: core.StreamNotices, Template: `{"content": "$text"}`})
		var all string
		var last time.Time
		names := map[string]bool{}
		c.to.answers(func(d *receiver.Delivery) error {
			text := ""
			for i := range d.Notices {
				text += d.Notices[i].Cluster + ": " + d.Notices[i].Message + "\n"
			}
			if len(text) > 2000 || time.Since(last) < time.Second || names[d.Name] {
				t.Errorf("message %s has %d characters, %s after the previous one", d.Name, len(text), time.Since(last))
			}
			all, last, names[d.Name] = all+text, time.Now(), true
			return nil
		})
		c.lead("n1", time.Minute, func() {
			c.update(func(tx *state.Tx) {
				for i := range 70 {
					id := fmt.Sprint("shop-", i)
					state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
						Format: 1, ID: id, Service: "shop", Node: "n2", Phase: core.InstanceLost,
					})
				}
			})
			failure := &core.Failure{Message: strings.Repeat("long ", 1000)}
			c.update(func(tx *state.Tx) {
				state.Rollouts.Put(tx, "shop/1", core.Rollout{
					Format: 1, Service: "shop", Number: 1, To: 1, Phase: core.RolloutFailed, Failure: failure,
				})
			})
		})
		if strings.Count(all, "is lost") != 49 || !strings.Contains(all, "rollout shop/1 has failed") ||
			!strings.Contains(all, "21 more notices") {
			t.Errorf("the chat has:\n%s", all)
		}
	})
}

// A receiver gets the pause that it asks for. A notice that it never accepts blocks the stream for a day at most.
func TestRefusedNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{Content: core.StreamNotices})
		var taken []string
		refusals := 0
		c.to.answers(func(d *receiver.Delivery) error {
			if strings.Contains(d.Notices[0].Message, "has failed") {
				refusals++
				return &core.Error{Code: core.CodeUnavailable, Message: "no", RetryAfter: time.Hour}
			}
			taken = append(taken, d.Notices[0].Message)
			return nil
		})
		c.lead("n1", 26*time.Hour, func() {
			c.update(func(tx *state.Tx) {
				state.Rollouts.Put(tx, "shop/1", core.Rollout{
					Format: 1, Service: "shop", Number: 1, To: 1, Phase: core.RolloutFailed,
				})
			})
		})
		if refusals != 24 || len(taken) == 0 || !strings.Contains(taken[0], "were not delivered") {
			t.Errorf("%d refusals, then %q", refusals, taken)
		}
	})
}
