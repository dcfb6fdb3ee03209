package routes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

// TestGreenDiesBeforeTheSwitch kills all containers of the new revision after their last check and before HAProxy
// switches, in a rollback and in a rollout. Both fail, and traffic stays on the old revision without failed requests
// (I1, I8).
func TestGreenDiesBeforeTheSwitch(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newDockerEdge(t)
	c.apply(1, "keep_previous=5m", "bake=0s")
	c.apply(2, "keep_previous=5m", "bake=0s")
	customers := c.everybody(0.3)

	release := c.holdSwitch()
	after := c.Seq()
	if _, err := c.Node.API.Rollback(t.Context(), client.Write{}, "shop", 0); err != nil {
		t.Fatal(err)
	}
	c.fails(after, release, 2)

	done, after, release := c.heldDeploy()
	c.fails(after, release, 2)
	<-done

	result := customers.Stop()
	for _, line := range result.Failures(10) {
		t.Errorf("I8: failed: %s", line)
	}
	if wrong := result.WrongRevision(judge.Timeline(c.happened())); len(wrong) > 0 {
		t.Errorf("I8: %d answers of a wrong revision: %s", len(wrong), wrong[0])
	}
	c.Hold(judge.All)
}

// happened returns the switches of HAProxy. It omits those that were undone before a data plane confirmed them.
func (c *dockerEdge) happened() []judge.Switch {
	c.Helper()
	all, err := judge.Switches(c.Records(), "shop")
	harness.FailOn(c.T, err)
	var made []judge.Switch
	for i := 0; i < len(all); i++ {
		if i+1 < len(all) && all[i].Confirmed.IsZero() && all[i+1].To == all[i].From {
			i++
			continue
		}
		made = append(made, all[i])
	}
	return made
}

// holdSwitch locks HAProxy against changes by the driver until release is called.
func (c *dockerEdge) holdSwitch() (release func()) {
	c.Helper()
	locks, err := filepath.Glob(filepath.Join(c.Dir, "d", "drivers", "targets", "*haproxy*", "*", "lock"))
	if err != nil || len(locks) != 1 {
		c.Fatalf("the driver's lock: %v, %v", locks, err)
	}
	file, err := os.OpenFile(locks[0], os.O_RDWR, 0)
	harness.FailOn(c.T, err)
	c.Await("the driver's lock is free", func() bool {
		return syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
	})
	return func() { _ = file.Close() }
}

// heldDeploy starts a rollout, and holds it after the last check and before the switch. If the rollout is faster than
// the test, it is rolled back and repeated.
func (c *dockerEdge) heldDeploy() (done <-chan struct{}, after uint64, release func()) {
	c.Helper()
	for version := 3; version < 30; version++ {
		stays := answeredBy(c.T, "http://"+c.Listen+"/")
		after = c.Seq()
		done = c.Start(c.Args(version, "driver=haproxy", "keep_previous=5m", "bake=0s")...)
		c.Event(after, "a smoke check that passed", smokePassed)
		release = c.holdSwitch()
		if answeredBy(c.T, "http://"+c.Listen+"/") == stays {
			return done, after, release
		}
		release()
		<-done
		c.back()
	}
	c.Fatal("no rollout could be held")
	return nil, 0, nil
}

// smokePassed matches the event that all smoke checks have passed.
func smokePassed(e core.Event) bool {
	var check core.Check
	return e.Kind == core.KindCheck && !e.Delete && json.Unmarshal(e.Object, &check) == nil && check.Total > 0 &&
		check.Passed == check.Total
}

// fails kills the containers of the new revision after all checks have passed, and then releases the switch. The
// rollout must fail, and the revision stays must keep the traffic.
func (c *dockerEdge) fails(after uint64, release func(), stays int) {
	c.Helper()
	defer release()
	c.Event(after, "switching", harness.Enters(core.RolloutSwitching))
	number := c.Rollout().Number
	for id, v := range c.Instances() {
		if v.Instance.Revision != stays {
			c.killContainer(id)
		}
	}
	release()
	c.Await("the rollout is over", func() bool { return c.Rollout().Phase.Over() })
	if r, active := c.Rollout(), c.Service().Service.Active; r.Number != number || r.Phase.Good() || active != stays {
		c.Errorf("rollout %s is %s and revision %d active, want it failed, and revision %d", r.ID(), r.Phase, active, stays)
	}
}

// killContainer kills the container of an instance, and waits for its end.
func (c *dockerEdge) killContainer(instance string) {
	c.Helper()
	list, err := c.Engine.API.ContainerList(c.Context(), mobyclient.ContainerListOptions{
		Filters: mobyclient.Filters{}.Add("label", "instar.instance="+instance),
	})
	if err != nil || len(list.Items) != 1 {
		c.Fatalf("the container of %s: %d, %v", instance, len(list.Items), err)
	}
	id := list.Items[0].ID
	if _, err := c.Engine.API.ContainerKill(c.Context(), id, mobyclient.ContainerKillOptions{Signal: "KILL"}); err != nil {
		c.Fatal(err)
	}
	c.Await("the container has ended", func() bool {
		found, err := c.Engine.API.ContainerInspect(c.Context(), id, mobyclient.ContainerInspectOptions{})
		return err != nil || !found.Container.State.Running
	})
}
