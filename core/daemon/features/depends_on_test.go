package features_test

import (
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A task before the first start waits for depends_on as the instances do, whichever service the transaction writes
// first.
func TestTaskWaitsForDependencies(t *testing.T) {
	for _, name := range []string{"app", "website"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.update("agent:n1", func(tx *state.Tx) {
				for id, driver := range state.Drivers.All(tx) {
					driver.Capabilities = append([]string{"command"}, driver.Capabilities...)
					state.Drivers.Put(tx, id, driver)
				}
			})
			client := version(name, 1, 1)
			client.Spec.DependsOn = []string{"db"}
			client.Spec.Tasks = []core.TaskSpec{{Name: "migrate", When: core.TaskBeforeStart, Command: []string{"./migrate"}}}
			w.apply(client, version("db", 1, 1))
			w.until("the task is asked for", func(v *state.View) bool { return state.TaskRuns.Seq(v, name+"/migrate/r1") != 0 })
			if db, _ := state.Services.Get(w.state.View(), "db"); db.Active == 0 {
				t.Errorf("the task of %s runs before db serves", name)
			}
		})
	}
}
