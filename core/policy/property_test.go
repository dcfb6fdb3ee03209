package policy_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
)

var conditions = []string{
	"service.count > 2", "service.env.exists(e, e.value.contains('a'))", "service.compute.config.all(k, k < 'x')",
	"service.compute.config.map(k, k)[0] == 'a'", "previous.count > 1",
	"previous == null || previous.count <= service.count",
	"change.reason != ''", "nodes.exists(n, n.labels.map(k, n.labels[k])[0] == 'a')", "now.getDayOfWeek() != 3",
	"service.nope", "",
	"service.compute.config.user == 'root'", "[1, 2, 3].all(a, [1, 2, 3].all(b, a * b < 9))",
}

func drawPolicy(t *rapid.T, i int) core.Policy {
	spec := core.PolicySpec{
		Level: rapid.SampledFrom([]core.PolicyLevel{core.PolicyObserves, core.PolicyWarns, core.PolicyDenies}).Draw(t,
			"level"),
	}
	if rapid.Bool().Draw(t, "applies") {
		spec.Applies = rapid.SampledFrom(conditions).Draw(t, "condition")
	}
	if rapid.Bool().Draw(t, "rule") {
		rule := rapid.SampledFrom(ruleCases).Draw(t, "case").rule
		spec.Rule = &rule
	} else {
		spec.Require = rapid.SampledFrom(conditions).Draw(t, "require")
	}
	return core.Policy{Name: fmt.Sprintf("p%d", i), Version: 1, Spec: spec}
}

func drawService(t *rapid.T, i int) policy.Service {
	s := web()
	s.Name = fmt.Sprintf("s%d", i)
	if change := rapid.SampledFrom(ruleCases).Draw(t, "change").change; change != nil {
		change(&s)
	}
	s.Declared.Spec.Env = rapid.MapOf(rapid.SampledFrom([]string{"A", "B", "C", "D"}),
		rapid.SampledFrom([]string{"a", "b"})).Draw(t, "env")
	if rapid.Bool().Draw(t, "previous") {
		previous := web().Declared
		s.Previous = &previous
	}
	return s
}

func drawQuestion(t *rapid.T) *policy.Question {
	q := &policy.Question{Now: noon.Add(time.Duration(rapid.IntRange(0, 14*24).Draw(t, "hours")) * time.Hour)}
	if rapid.Bool().Draw(t, "is a change") {
		q.Change = &policy.Change{
			Verb:   rapid.SampledFrom(policy.Verbs).Draw(t, "verb"),
			Reason: rapid.SampledFrom([]string{"", "x"}).Draw(t, "reason"),
		}
	}
	for i := range rapid.IntRange(1, 4).Draw(t, "services") {
		q.Services = append(q.Services, drawService(t, i))
	}
	for i := range rapid.IntRange(0, 3).Draw(t, "nodes") {
		q.Nodes = append(q.Nodes, core.Node{
			Name: fmt.Sprintf("n%d", i), Labels: map[string]string{"a": "a", "b": "b", "c": "c"},
		})
	}
	return q
}

// TestTheSameQuestionHasTheSameAnswer: the result does not depend on the order of policies, services and nodes, on
// repetitions, or on concurrent evaluations. The verdicts of a service do not depend on the others.
func TestTheSameQuestionHasTheSameAnswer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var policies []core.Policy
		for i := range rapid.IntRange(0, 6).Draw(t, "policies") {
			policies = append(policies, drawPolicy(t, i))
		}
		q := drawQuestion(t)
		set := policy.Compile(policies)
		want := set.Evaluate(q)
		answers := make(chan []core.PolicyVerdict)
		for range 4 {
			go func() { answers <- set.Evaluate(q) }()
		}
		for range 4 {
			if got := <-answers; !reflect.DeepEqual(got, want) {
				t.Fatalf("first %+v, then %+v", want, got)
			}
		}
		other := *q
		other.Services, other.Nodes = slices.Clone(q.Services), slices.Clone(q.Nodes)
		slices.Reverse(other.Services)
		slices.Reverse(other.Nodes)
		shuffled := slices.Clone(policies)
		slices.Reverse(shuffled)
		if got := policy.Compile(shuffled).Evaluate(&other); !reflect.DeepEqual(got, want) {
			t.Fatalf("in another order %+v, want %+v", got, want)
		}
		var alone []core.PolicyVerdict
		for i := range q.Services {
			one := *q
			one.Services = q.Services[i : i+1]
			alone = append(alone, set.Evaluate(&one)...)
		}
		if !reflect.DeepEqual(alone, want) {
			t.Fatalf("one by one %+v, want %+v", alone, want)
		}
	})
}

// TestExceptionsChangeNothingElse: an exception marks the verdict of its policy and service while it lasts, and no
// other.
func TestExceptionsChangeNothingElse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		policies := []core.Policy{drawPolicy(t, 0), drawPolicy(t, 1)}
		q := drawQuestion(t)
		set := policy.Compile(policies)
		without := set.Evaluate(q)
		for i := range rapid.IntRange(1, 4).Draw(t, "exceptions") {
			since := q.Now.Add(time.Duration(rapid.IntRange(-2, 2).Draw(t, "since")) * time.Hour)
			q.Exceptions = append(q.Exceptions, core.PolicyException{
				ID: fmt.Sprintf("e%d", i), Policy: fmt.Sprintf("p%d", rapid.IntRange(0, 1).Draw(t, "policy")),
				Service: fmt.Sprintf("s%d", rapid.IntRange(0, 3).Draw(t, "service")),
				Since:   since, Until: since.Add(time.Duration(rapid.IntRange(0, 3).Draw(t, "for")) * time.Hour),
			})
		}
		with := set.Evaluate(q)
		if len(with) != len(without) {
			t.Fatalf("%d verdicts, without exceptions %d", len(with), len(without))
		}
		for i := range with {
			excepted := slices.ContainsFunc(q.Exceptions, func(e core.PolicyException) bool {
				return e.Policy == with[i].Policy && e.Service == with[i].Service && !q.Now.Before(e.Since) && q.Now.Before(e.Until)
			})
			if (with[i].Exception != "") != excepted {
				t.Errorf("verdict %+v with the exceptions %+v at %s", with[i], q.Exceptions, q.Now)
			}
			with[i].Exception = ""
			if !reflect.DeepEqual(with[i], without[i]) {
				t.Errorf("%+v, without exceptions %+v", with[i], without[i])
			}
		}
	})
}

// TestBrokenPoliciesAreKeptByNothing that they are about: they fail closed.
func TestBrokenPoliciesAreKeptByNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.String().Draw(t, "condition")
		set := policy.Compile([]core.Policy{{Name: "p", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: text}}})
		q := drawQuestion(t)
		verdicts := set.Evaluate(q)
		if len(set.Broken()) > 0 && (len(verdicts) != len(q.Services) || verdicts[0].Failure == "") {
			t.Fatalf("%q cannot be compiled, and has the verdicts %+v", text, verdicts)
		}
		if faults := policy.Check(&core.PolicySpec{
			Level: core.PolicyDenies, Require: text,
		}); (len(faults) > 0) != (len(set.Broken()) > 0) {
			t.Fatalf("%q: faults %+v, broken %v", text, faults, set.Broken())
		}
	})
}
