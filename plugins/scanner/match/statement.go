package match

import (
	"slices"
	"strings"
	"time"

	"github.com/openvex/go-vex/pkg/vex"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/sdk/scan"
)

// statements are the VEX statements by vulnerability id.
type statements map[string][]statement

type statement struct {
	*vex.Statement
	at time.Time
	by string
}

func (s statements) add(documents []vex.VEX) {
	for d := range documents {
		doc := &documents[d]
		for n := range doc.Statements {
			one := statement{Statement: &doc.Statements[n], at: advisories.When(doc, &doc.Statements[n]), by: doc.Author}
			ids := []string{one.Vulnerability.ID, string(one.Vulnerability.Name)}
			for _, alias := range one.Vulnerability.Aliases {
				ids = append(ids, string(alias))
			}
			slices.Sort(ids)
			for _, id := range slices.Compact(ids) {
				if id != "" {
					s[id] = append(s[id], one)
				}
			}
		}
	}
}

// exclude reports whether the latest statement about a finding says that the artifact is not affected. Of statements
// with the same time, the last one counts.
func (s statements) exclude(f *finding, about artifact) (scan.Exclusion, bool) {
	var newest *statement
	for _, id := range slices.Concat([]string{f.ID}, f.Aliases) {
		for n := range s[id] {
			if one := &s[id][n]; (newest == nil || !one.at.Before(newest.at)) && one.concerns(f, about) {
				newest = one
			}
		}
	}
	if newest == nil || newest.Status != vex.StatusNotAffected && newest.Status != vex.StatusFixed {
		return scan.Exclusion{}, false
	}
	e := scan.Exclusion{
		Vulnerability: f.Vulnerability, Justification: string(newest.Justification), Statement: newest.ImpactStatement,
		By: newest.by,
	}
	if newest.Status == vex.StatusFixed {
		e.Justification = string(vex.StatusFixed)
	}
	if e.Statement == "" {
		e.Statement = newest.StatusNotes
	}
	return e, true
}

// concerns reports whether a statement is about a finding. Its product is either the package itself, or the artifact.
// In the second case, the statement may name parts of the artifact, and the package must be one of them.
func (s *statement) concerns(f *finding, about artifact) bool {
	for n := range s.Products {
		p := &s.Products[n]
		if f.purl != "" && strings.HasPrefix(f.purl, "pkg:") && p.Component.Matches(f.purl) {
			return true
		}
		if !about.is(&p.Component) {
			continue
		}
		if len(p.Subcomponents) == 0 || slices.ContainsFunc(p.Subcomponents, func(part vex.Subcomponent) bool {
			return f.purl != "" && part.Matches(f.purl)
		}) {
			return true
		}
	}
	return false
}

// is reports whether a component is the artifact. An equal digest is sufficient, even if the names differ.
func (a artifact) is(c *vex.Component) bool {
	written := []string{c.ID}
	for _, id := range c.Identifiers {
		written = append(written, id)
	}
	for _, hash := range c.Hashes {
		written = append(written, "sha256:"+string(hash))
	}
	for _, text := range written {
		text = strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(text, "%3A", ":"), "%3a", ":"))
		if at := strings.LastIndex(text, "sha256:"); at >= 0 {
			digest, _, _ := strings.Cut(text[at:], "?")
			if slices.Contains(a.digests, digest) {
				return true
			}
		}
	}
	return slices.ContainsFunc(a.names, c.Matches)
}
