package report

import (
	"slices"
	"time"
)

// topic describes a table of evidence.
type topic struct {
	id, title string
	lead      string // describes the content
	empty     string // shown instead of an empty table
	columns   []column
	figures   []figure
}

// column is a column of a table. key is the name of its value in a row.
type column struct {
	key, title string
	time       bool
}

// figure counts the rows for which about returns true.
type figure struct {
	of    string
	about func(values map[string]string) bool
}

func has(key string) func(map[string]string) bool {
	return func(values map[string]string) bool { return values[key] != "" }
}

func lacks(key string) func(map[string]string) bool {
	return func(values map[string]string) bool { return values[key] == "" }
}

func is(key, value string) func(map[string]string) bool {
	return func(values map[string]string) bool { return values[key] == value }
}

// topics are all tables, in the order of the page.
var topics = []topic{
	{
		id: "changes", title: "Changes of services",
		lead: "Every change that a person or a program has requested. “Policies” is the set of policies that was " +
			"in force and evaluated.",
		empty: "No service was changed.",
		columns: []column{
			{"at", "When", true},
			{"who", "Who", false},
			{"did", "Change", false},
			{"what", "Services", false},
			{"why", "Reason", false},
			{"policies", "Policies", false},
		},
		figures: []figure{{"without a reason", lacks("why")}},
	},
	{
		id: "rollouts", title: "How changes went",
		lead:  "Rollouts that ended in the period. A revision gets traffic only after its instances were verified.",
		empty: "No rollout has ended.",
		columns: []column{
			{"started", "Started", true},
			{"ended", "Ended", true},
			{"service", "Service", false},
			{"revisions", "Revisions", false},
			{"outcome", "Outcome", false},
			{"failure", "Why it did not succeed", false},
		},
		figures: []figure{
			{"succeeded", is("outcome", "succeeded")},
			{"rolled back", is("outcome", "rolled back")},
			{"failed", is("outcome", "failed")},
		},
	},
	settingsTopic,
	{
		id: "scaling", title: "Automatic scaling",
		lead:  "Counts of instances that were changed because of measurements.",
		empty: "Nothing was scaled automatically.",
		columns: []column{
			{"at", "When", true}, {"service", "Service", false}, {"count", "Instances", false}, {"why", "Why", false},
		},
	},
	{
		id: "policies", title: "Policies",
		lead:  "Versions of policies that were in force at some time of the period.",
		empty: "No policy was in force.",
		columns: []column{
			{"policy", "Policy", false},
			{"version", "Version", false},
			{"level", "Level", false},
			{"rule", "Rule", false},
			{"since", "In force since", true},
			{"until", "Until", true},
			{"by", "Declared by", false},
		},
		figures: []figure{{"in force at the end", lacks("until")}, {"that refuse changes", is("level", "deny")}},
	},
	{
		id: "refusals", title: "Changes that policies refused",
		lead:  "A repeated refusal is recorded once an hour.",
		empty: "No change was refused.",
		columns: []column{
			{"at", "When", true},
			{"who", "Who", false},
			{"did", "Change", false},
			{"service", "Service", false},
			{"policy", "Policy", false},
			{"message", "Why it was refused", false},
		},
	},
	{
		id: "exceptions", title: "Exceptions from policies",
		lead:  "Permissions to break a policy for a limited time. Each needs a reason.",
		empty: "No exception was in force.",
		columns: []column{
			{"policy", "Policy", false},
			{"service", "Service", false},
			{"by", "Allowed by", false},
			{"why", "Reason", false},
			{"since", "Since", true},
			{"until", "Limited to", true},
			{"ended", "Ended", true},
			{"id", "Id", false},
		},
	},
	{
		id: "violations", title: "Services that broke a policy",
		lead:  "Found in what runs. A policy never ends a service.",
		empty: "Everything that ran kept the policies in force.",
		columns: []column{
			{"service", "Service", false},
			{"policy", "Policy", false},
			{"level", "Level", false},
			{"since", "Since", true},
			{"until", "Until", true},
			{"message", "What is broken", false},
			{"exception", "Exception", false},
		},
		figures: []figure{{"not over at the end", lacks("until")}, {"allowed by an exception", has("exception")}},
	},
	{
		id: "instances", title: "Instances that had it",
		lead: "Everything that ran an artifact with the vulnerability, and when it was gone. Instances that ended " +
			"before the vulnerability was known are not in the table.",
		empty: "No instance ran with it, as far as the advisories tell.",
		columns: []column{
			{"instance", "Instance", false},
			{"service", "Service", false},
			{"revision", "Revision", false},
			{"artifact", "Artifact", false},
			{"node", "Node", false},
			{"made", "Made", true},
			{"since", "Known since", true},
			{"until", "Gone", true},
			{"how", "How it ended", false},
		},
		figures: []figure{{"left", lacks("until")}},
	},
	{
		id: "machines", title: "Machines that had it",
		lead:  "Nodes on whose machine the vulnerability was installed, or in the kernel that ran, and when that was gone.",
		empty: "No machine is known to have had it.",
		columns: []column{
			{"node", "Node", false},
			{"system", "Operating system", false},
			{"kernel", "Kernel", false},
			{"package", "Package", false},
			{"since", "Known since", true},
			{"until", "Gone", true},
			{"how", "How it ended", false},
		},
		figures: []figure{{"machines left", lacks("until")}},
	},
	{
		id: "unknown", title: "What is not known",
		lead: "At the end of the period, these may have had vulnerabilities that no table lists: the content is not " +
			"known, or the advisories do not cover all of it.",
		empty:   "All that serves has been compared with the advisories.",
		columns: []column{{"what", "Service or node", false}, {"artifact", "Artifact", false}, {"why", "Why", false}},
	},
	{
		id: "vulnerabilities", title: "Services with vulnerabilities",
		lead: "Known vulnerabilities of the severities critical and high, and those that attackers use, from when " +
			"they were known in what had a service's traffic until it had none of it.",
		empty: "No revision is known to have had such a vulnerability while it had the traffic. Instances without " +
			"traffic, such as warm ones, do not count in this table. See also “What is not known”.",
		columns: []column{
			{"service", "Service", false},
			{"vulnerability", "Vulnerability", false},
			{"severity", "Severity", false},
			{"exploited", "Exploited", false},
			{"package", "Package", false},
			{"fixed", "Fixed in", false},
			{"artifact", "Artifact", false},
			{"since", "Known since", true},
			{"until", "Gone", true},
			{"how", "How it ended", false},
		},
		figures: []figure{
			{"not over at the end", lacks("until")}, {"exploited", has("exploited")}, {"critical", is("severity", "critical")},
		},
	},
	derivedTopic,
	{
		id: "triage", title: "Decisions about vulnerabilities",
		lead:  "Vulnerabilities that were accepted for a time, or found to have no effect. Each needs a reason.",
		empty: "Nothing was accepted or excluded.",
		columns: []column{
			{"vulnerability", "Vulnerability", false},
			{"service", "Service", false},
			{"package", "Package", false},
			{"decision", "Decision", false},
			{"by", "By", false},
			{"why", "Reason", false},
			{"since", "Since", true},
			{"until", "Limited to", true},
			{"ended", "Ended", true},
		},
	},
	{
		id: "advisories", title: "Sources of advisories",
		lead: "What is known of vulnerabilities comes from here. What was published after the newest record of a " +
			"source is not known.",
		empty: "There were no advisories: nothing is known of vulnerabilities.",
		columns: []column{
			{"name", "Source", false},
			{"contains", "Format", false},
			{"built", "Newest record", true},
			{"imported", "Imported", true},
			{"records", "Records", false},
			{"unreadable", "Unreadable", false},
			{"by", "By", false},
			{"failure", "Failure", false},
			{"since", "Since", true},
			{"until", "Removed", true},
		},
	},
	{
		id: "tokens", title: "Access",
		lead: "Tokens and client certificates that were valid at some time of the period. Administrators at the " +
			"nodes' sockets need none.",
		empty: "There was no token: only administrators on the nodes had access.",
		columns: []column{
			{"name", "Name", false},
			{"role", "Role", false},
			{"limits", "For", false},
			{"since", "Made", true},
			{"by", "Made by", false},
			{"until", "Valid until", true},
			{"ended", "Ended", true},
			{"ended_by", "Ended by", false},
		},
		figures: []figure{
			{"not ended in the period", lacks("ended")},
			{"administrators", is("role", "admin")},
			{"without an end", lacks("until")},
		},
	},
	downloadsTopic,
	{
		id: "members", title: "Members of the cluster",
		lead:  "Machines that belonged to the cluster at some time of the period.",
		empty: "The node is a cluster of its own, without members.",
		columns: []column{
			{"name", "Node", false},
			{"role", "Role", false},
			{"since", "Joined", true},
			{"state", "State", false},
			{"until", "Left", true},
			{"why", "Reason", false},
		},
	},
	{
		id: "certificates", title: "Certificates of members",
		lead:  "Issued by the cluster's own authority.",
		empty: "There were no certificates.",
		columns: []column{
			{"name", "Node", false},
			{"serial", "Serial number", false},
			{"since", "Recorded", true},
			{"until", "Valid until", true},
			{"revoked", "Revoked", false},
		},
		figures: []figure{{"revoked", has("revoked")}},
	},
	backupsTopic,
	backupTestsTopic,
	{
		id: "snapshots", title: "Scheduled snapshots",
		lead:  "Snapshots that were made by hand are in “Data that left the cluster”.",
		empty: "No snapshot was made by a schedule.",
		columns: []column{
			{"at", "When", true},
			{"schedule", "Schedule", false},
			{"file", "File", false},
			{"place", "Place", false},
			{"failure", "Failure", false},
		},
		figures: []figure{{"failed", has("failure")}},
	},
	{
		id: "drills", title: "Drills of snapshot files",
		lead:  "The newest snapshot was restored into a scratch directory, and every record and object in it was verified.",
		empty: "No snapshot file was drilled.",
		columns: []column{
			{"at", "When", true},
			{"who", "Who", false},
			{"file", "Snapshot", false},
			{"place", "Place", false},
			{"records", "Records", false},
			{"took", "Took", false},
			{"failure", "Failure", false},
		},
		figures: []figure{{"failed", has("failure")}},
	},
	{
		id: "restores", title: "Restores",
		lead:    "The cluster's state was replaced by an earlier one, or returned to work after that.",
		empty:   "The cluster was not restored.",
		columns: []column{{"at", "When", true}, {"who", "Who", false}, {"event", "Event", false}, {"why", "Reason", false}},
	},
}

// topicsOf returns the tables of a report, in the order of the page.
func topicsOf(framework string) []topic {
	ids := []string(nil)
	if framework == Patching.ID {
		ids = []string{"instances", "machines", "unknown", "vulnerabilities", "derived", "triage", "advisories"}
	}
	var out []topic
	for i := range topics {
		if id := topics[i].id; ids == nil && !slices.Contains([]string{"instances", "machines"}, id) ||
			slices.Contains(ids, id) {
			out = append(out, topics[i])
		}
	}
	return out
}

func topicOf(id string) *topic {
	for i := range topics {
		if topics[i].id == id {
			return &topics[i]
		}
	}
	return nil
}

// stamp returns a time in the format of rows, and "" for the zero time.
func stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
