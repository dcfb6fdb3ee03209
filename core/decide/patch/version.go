package patch

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
)

// version is a version in the form of tags: "v1.4.2-alpine" has the numbers 1, 4 and 2. Two versions are comparable
// only if all other parts are the same. So no other image replaces an alpine image, and no release candidate replaces a
// release.
type version struct {
	prefix  string
	numbers []string // without leading zeros; as text, because dates are longer than integers
	suffix  string
	rebuild string // "3" of "-r3"
}

var (
	versionRE = regexp.MustCompile(`^([^0-9]*)([0-9]+(?:\.[0-9]+)*)(.*?)(?:-r([0-9]+))?$`)
	ruleRE    = regexp.MustCompile(`^v?((?:[0-9]+\.)*)x(?:\.x)*$`)
)

func parseVersion(tag string) (v version, ok bool) {
	m := versionRE.FindStringSubmatch(tag)
	if m == nil {
		return v, false
	}
	v = version{prefix: m[1], suffix: m[3], rebuild: plain(m[4]), numbers: strings.Split(m[2], ".")}
	for i, n := range v.numbers {
		v.numbers[i] = plain(n)
	}
	return v, true
}

func plain(number string) string { return strings.TrimLeft(number, "0") }

func (v *version) isLike(other *version) bool {
	return v.prefix == other.prefix && v.suffix == other.suffix && len(v.numbers) == len(other.numbers)
}

func (v *version) compare(other *version) int {
	for i, n := range v.numbers {
		if c := compareNumbers(n, other.numbers[i]); c != 0 {
			return c
		}
	}
	return compareNumbers(v.rebuild, other.rebuild)
}

func compareNumbers(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// Rule selects the versions that may replace another one: "1.4.x" selects those that begin with 1.4.
type Rule struct {
	text  string
	fixed []string
}

// ParseRule parses a rule.
func ParseRule(text string) (Rule, error) {
	m := ruleRE.FindStringSubmatch(text)
	if m == nil {
		if v, is := parseVersion(text); is && v.suffix == "" && (v.prefix == "" || v.prefix == "v") {
			return Rule{}, fmt.Errorf(`%q names one version: write %q for those that begin with it`, text, text+".x")
		}
		return Rule{}, fmt.Errorf(`%q is not a rule such as "1.4.x": numbers, and x for those that may change`, text)
	}
	r := Rule{text: text}
	for n := range strings.SplitSeq(strings.TrimSuffix(m[1], "."), ".") {
		if n != "" {
			r.fixed = append(r.fixed, plain(n))
		}
	}
	return r, nil
}

func (r *Rule) allows(v *version) bool {
	return len(v.numbers) > len(r.fixed) && slices.Equal(v.numbers[:len(r.fixed)], r.fixed)
}

// Check returns an error if the rule does not apply to a version.
func (r *Rule) Check(tag string) error {
	v, is := parseVersion(tag)
	switch {
	case !is:
		return fmt.Errorf("%q has no number, so that none can be newer: name a version", tag)
	case !r.allows(&v):
		return fmt.Errorf("%q is not a version that matches %q", tag, r.text)
	}
	return nil
}

// Newer returns the tags that may replace one, the newest first.
func (r *Rule) Newer(tag string, tags []string) []string {
	now, is := parseVersion(tag)
	if !is || !r.allows(&now) {
		return nil
	}
	var newer []version
	names := map[string]string{}
	for _, t := range tags {
		v, is := parseVersion(t)
		if is && v.isLike(&now) && r.allows(&v) && v.compare(&now) > 0 {
			newer = append(newer, v)
			names[v.key()] = t
		}
	}
	slices.SortFunc(newer, func(a, b version) int { return b.compare(&a) })
	var out []string
	for i := range newer {
		out = append(out, names[newer[i].key()])
	}
	return slices.Compact(out)
}

func (v *version) key() string { return strings.Join(v.numbers, ".") + "-" + v.rebuild }

// TagOf returns the tag of a source; empty if the source is not an image, or has none.
func TagOf(source string) string {
	named, err := parseImage(source)
	if err != nil {
		return ""
	}
	if t, is := named.(reference.Tagged); is {
		return t.Tag()
	}
	return ""
}

// WithTag returns a source with another tag, and without a digest.
func WithTag(source, tag string) (string, error) {
	named, err := parseImage(source)
	if err != nil {
		return "", err
	}
	tagged, err := reference.WithTag(reference.TrimNamed(named), tag)
	if err != nil {
		return "", err
	}
	if strings.HasPrefix(source, reference.Domain(named)+"/") {
		return tagged.String(), nil
	}
	return reference.FamiliarString(tagged), nil
}

func parseImage(source string) (reference.Named, error) {
	if strings.HasPrefix(source, "/") || strings.HasPrefix(source, ".") || strings.Contains(source, "://") {
		return nil, errors.New("it is not an image")
	}
	return reference.ParseNormalizedNamed(source)
}
