package backup

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core/daemon/nodeconfig"
)

func TestTargetGetsTheAllowancesOfAllLostNodes(t *testing.T) {
	const target = `compute "process" "local" `
	parse := func(body string) *nodeconfig.Config {
		config, err := nodeconfig.Parse(map[string][]byte{"instard.hcl": []byte(target + body)})
		if err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		return config
	}
	lost := []*savedNode{
		{name: "n1", targets: parse("{\nallowed_users = [\"daemon\"]\naddress = \"127.0.0.2\"\n}").Targets},
		{name: "n2", targets: parse(`{ allowed_users = ["daemon", "$${x}"] }`).Targets},
	}

	const both = `allowed_users = ["$${x}", "daemon"]`
	for before, after := range map[string]string{
		"{}":                                 "{\n  " + both + "\n}",
		`{ user = "a" } # kept`:              "{\n  user = \"a\"\n  " + both + "\n} # kept",
		"{\n  user   = \"a\" # why\n}":       "{\n  user   = \"a\" # why\n  " + both + "\n}",
		`{ allowed_users = [] }`:             "{ " + both + " }",
		`{ allowed_users = ["daemon"] }`:     "{ " + both + " }",
		"{ " + both + " }":                   "{ " + both + " }",
		`{ allowed_users = ["$${x}", "b"] }`: `{ allowed_users = ["daemon", "$${x}", "b"] }`,
	} {
		e := equipment{config: parse(before)}
		differences := e.chooseAllowances(lost)
		if !slices.Equal(differences, []string{"the target compute/process/local of node n1 had another address"}) {
			t.Errorf("%s: the differences are %q", before, differences)
		}

		files := e.config.Files()
		for _, a := range e.allowances {
			if err := a.addTo(files); err != nil {
				t.Fatal(err)
			}
		}
		if got := string(files["instard.hcl"]); got != target+after {
			t.Errorf("%s has become:\n%s", before, got)
		}
		parse(after)
	}
}
