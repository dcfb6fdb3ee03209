package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// addRetention adds a row for each change of what backups save, when, and for how long.
func (e entry) addRetention() {
	repository, _ := read[core.BackupRepository](e)
	was, is := e.c.retention, rulesOf(&repository)
	if e.c.edition <= editionWithoutRetention || maps.Equal(was, is) {
		return
	}
	e.c.retention = is

	both := maps.Clone(is)
	maps.Copy(both, was)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if before, after := was[name], is[name]; before != after {
			e.addEvent(backupsTopic.id, fmt.Sprintf("%d/rules/%s", e.rec.Seq, name), map[string]string{
				"who": e.rec.Txn.Meta.Principal, "action": "configure", "schedule": name,
				"result": describeRule(before, after, e.rec.Txn.Meta.Reason),
			})
		}
	}
}

func describeRule(before, after, reason string) string {
	text := "from “" + before + "” to “" + after + "”"
	if before == "" {
		text = "new: " + after
	} else if after == "" {
		text = "ended: " + before
	}

	if reason != "" {
		text += ". Reason: " + reason
	}
	return text
}

// rulesOf describes each schedule by its name, and the settings of the repository by an empty one.
func rulesOf(r *core.BackupRepository) map[string]string {
	rules := map[string]string{}
	for _, s := range r.Schedules {
		rules[s.Name] = "at " + s.At + ", keeps " + describeKeep(s.Keep)
	}

	var own []string
	if r.AppendOnly {
		own = append(own, "deletes nothing")
	}
	if len(r.Exclude) > 0 {
		own = append(own, "excludes "+strings.Join(r.Exclude, ", "))
	}
	if len(own) > 0 {
		rules[""] = strings.Join(own, ", ")
	}
	return rules
}

func describeKeep(k core.BackupKeep) string {
	var parts []string
	names := []string{"latest", "daily", "weekly", "monthly", "yearly"}
	for i, n := range []int{k.Last, k.Daily, k.Weekly, k.Monthly, k.Yearly} {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", names[i]))
		}
	}
	if len(parts) == 0 {
		return "all"
	}
	return strings.Join(parts, ", ")
}
