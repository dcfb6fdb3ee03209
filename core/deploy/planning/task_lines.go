package planning

import "github.com/instarhq/instar/core"

// TaskLines lists, for a plan, the tasks that a rollout to a revision runs, and those that are an exception to I11.
func TaskLines(s *core.Spec) (out []string) {
	for _, when := range []core.TaskMoment{core.TaskBeforeStart, core.TaskBeforeSwitch, core.TaskAfterSwitch} {
		for i := range s.Tasks {
			if t := &s.Tasks[i]; t.When == when {
				out = append(out, t.Name+" "+when.Text())
			}
		}
	}

	for _, t := range s.EnsembleTasks() {
		out = append(out, t.Name+" in the live volumes of "+t.On.Text())
	}
	return out
}
