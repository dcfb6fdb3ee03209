package sdktest_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk/internal/contract"
)

// checkedMusts has the words after each "must" of the contracts, and the drivers that break it: faults of the wrong
// drivers, or fields that package mutant spoils.
var checkedMusts = map[string][]string{
	"be idempotent":                      {"a second Configure is refused"},
	"be repeatable":                      {"creates twice", "destroy is not idempotent", "remove is not idempotent"},
	"serialise them":                     {"does not lock", "writes back what it has read without a lock"},
	"be able to complete its work":       {"does not finish what a cancelled create began"},
	"survive the process":                {"lists what it remembers", "forgets routes at restart"},
	"save the highest one":               {"forgets the generation of the cluster at restart"},
	"validate it again":                  {"accepts values of a wrong type"},
	"have it. A required attribute":      {"promises an attribute that it does not know"},
	"set the error's attribute":          {"names the wrong attribute"},
	"not change instances and routes":    {"removes everything with its target"},
	"never accept content with another":  {"fetches any digest"},
	"verify the digest":                  {"imports what is not the artifact"},
	"be able to verify the digest":       {"imports what is not the artifact"},
	"not be read, also not through":      {"SourceRule.private"},
	"be readable for every user":         {"SourceRule.public"},
	"follow SourceRuleOf":                {"FindEvidenceRequest.rule"},
	"never contain them":                 {"keeps digests of secrets", "repeats the environment in an error"},
	"not be stored":                      {"keeps digests of secrets"},
	"be complete: if some instances":     {"list misses instances", "takes a lost backend for an empty one"},
	"not miss a change":                  {"does not report exits"},
	"never be listed or changed":         {"lists other clusters' instances", "destroys another cluster's instance"},
	"return the same value":              {"the fingerprint changes by itself"},
	"make the instance's user the owner": {"Volume.own"},
	"return UNSUPPORTED, and not run":    {"Resources.memory", "Resources.cpu"},
	"report it as the address":           {"Port.direct"},
	"not pass on its whole":              {"passes its own environment on"},
	"have ended, too":                    {"waits only for the first process"},
	"keep the host, path":                {"sends the endpoint as the host"},
	"not give other spellings":           {"ignores filters"},
	"not send a POST or PATCH again":     {"repeats an answered POST", "repeats a POST without an answer"},
	"not look complete":                  {"completes a broken answer"},
	"not end them earlier":               {"has a longest drain", "cuts requests in flight at a repeated remove"},
	"tell the program to stop":           {"never sends the stop signal"},
	"not shorten":                        {"has a longest grace period", "kills at a repeated Destroy"},
	"refuse a route with a key":          {"accepts any route"},
	"have for the host and the filters":  {"accepts any route"},
}

// uncheckedMusts has the others, with the reason.
var uncheckedMusts = map[string]string{
	"not change that of an operator's": "it needs a machine with SELinux",
	"not count time":                   "the suite cannot make Create wait while Inspect answers",
	"be Unavailable: otherwise":        "the suite cannot stop the source of an artifact",
	"not check what differs between":   "the suite runs on one node",
	"keep their source":                "the suite runs on one node",
	"be able to reach any other":       "the suite runs on one node",
	"mean the same as for the driver":  "the suite does not know which values of these attributes a target allows",
	"have the values of":               "the suite does not know a valid value of such an attribute",
	"still count and drain them":       "the suite's endpoints are no processes of their own",
}

// otherMusts are no duties of a driver.
var otherMusts = []string{"pass.", "end. Afterwards", "take it from a secret", "not have the text"}

func TestEveryMustHasACheckOrAReason(t *testing.T) {
	known := slices.Clone(otherMusts)
	for words := range uncheckedMusts {
		known = append(known, words)
	}
	for words, faults := range checkedMusts {
		known = append(known, words)
		for _, fault := range faults {
			if !isPlanted(fault) {
				t.Errorf("must %s: no test plants the fault %q", words, fault)
			}
		}
	}

	musts := readMusts(t)
	for _, must := range musts {
		if !slices.ContainsFunc(known, func(words string) bool { return strings.HasPrefix(must, words) }) {
			t.Errorf("\"must %.80s\" has neither a wrong driver nor a reason", must)
		}
	}
	for _, words := range known {
		if !slices.ContainsFunc(musts, func(must string) bool { return strings.HasPrefix(must, words) }) {
			t.Errorf("no contract says \"must %s\"", words)
		}
	}
	t.Logf("%d duties, %d without a check", len(checkedMusts)+len(uncheckedMusts), len(uncheckedMusts))
}

func isPlanted(fault string) bool {
	hasFault := func(w wrong) bool { return w.fault == fault }
	hasField := func(p contract.Proof) bool { return slices.Contains(contract.FieldsOf(p.Check), fault) }
	return slices.ContainsFunc(slices.Concat(wrongCompute, wrongTraffic, wrongMetrics), hasFault) ||
		slices.ContainsFunc(contract.Proofs, hasField)
}

// readMusts returns the text after each "must" in the comments of package sdk and of the protocol.
func readMusts(t *testing.T) (musts []string) {
	t.Helper()
	sources, _ := filepath.Glob("../*.go") // the patterns are valid
	protocol, _ := filepath.Glob("../../proto/instar/driver/v1/*.proto")

	for _, path := range append(sources, protocol...) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		var words []string
		for line := range strings.Lines(string(data)) {
			_, comment, _ := strings.Cut(line, "// ")
			words = append(words, strings.Fields(comment)...)
		}
		musts = append(musts, regexp.MustCompile(`(?i)\bmust\b ?`).Split(strings.Join(words, " "), -1)[1:]...)
	}
	return musts
}
