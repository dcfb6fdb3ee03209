package notice

import (
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
)

// describePatching describes changes of a service's rules for newer versions of its artifact.
func (w *writer) describePatching() {
	about := core.Notice{Service: w.op.ID}
	if w.op.Delete {
		w.add(core.TopicService, notable, about, "service %s gets newer versions only by instar apply", w.op.ID)
		return
	}
	now, ok := newObject(w, state.Patchings)
	if !ok {
		return
	}
	before := oldObject[core.Patching](w)
	w.describeNewer(before, &now)
	if before != nil && before.Since.Equal(now.Since) {
		return
	}
	if now.Spec.MaxAge > 0 {
		w.add(core.TopicService, notable, about, "instances of service %s are replaced before they are %s old",
			now.Service, now.Spec.AgeText())
	}
	if limits := w.limitsOf(&now); len(limits) > 0 {
		w.add(core.TopicService, notable, about, "service %s has a patch block, but %s", now.Service, limits[0])
		return
	}
	if now.Spec.Auto != "" {
		w.add(core.TopicService, notable, about, "service %s is patched automatically from severity %s on",
			now.Service, now.Spec.Auto)
	}
	if now.Spec.Follow != "" {
		w.add(core.TopicService, notable, about, "service %s follows the versions %s", now.Service, now.Spec.Follow)
	}
}

// describeNewer tells once of each newer artifact. It is a warning, so that it reaches chat and mail.
func (w *writer) describeNewer(before, now *core.Patching) {
	if now.Newer == nil || now.Newer.TakenBack {
		return
	}
	if before != nil && before.Newer != nil && before.Newer.Artifact.Digest == now.Newer.Artifact.Digest {
		return
	}

	var next string
	if desired := w.desiredRevision(now.Service); desired != nil {
		next = "; " + patch.DescribeNext(&now.Spec, &desired.Spec, now.Newer, now.Newer.Seen)
	}
	w.add(core.TopicPatching, warning, core.Notice{Service: now.Service}, "service %s has a newer artifact, %s%s",
		now.Service, patch.DescribeNewer(now.Newer.Artifact), next)
}

// desiredRevision returns the revision that a service should run; nil: not known.
func (w *writer) desiredRevision(service string) *core.Revision {
	svc := otherObject[core.Service](w, core.KindService, service)
	if svc == nil {
		return nil
	}
	return otherObject[core.Revision](w, core.KindRevision, core.RevisionID(svc.Name, svc.Revision))
}

// limitsOf returns what the rules of a service cannot do for its desired revision.
func (w *writer) limitsOf(p *core.Patching) []string {
	revision := w.desiredRevision(p.Service)
	if revision == nil {
		return nil
	}
	return append(patch.Limits(&p.Spec, revision.Spec.Artifact), patch.UpdateLimits(&p.Spec, &revision.Spec)...)
}

// describePatch describes the start and the end of a patch, and the progress of each service and node.
func (w *writer) describePatch() {
	now, ok := newObject(w, state.Patches)
	if !ok {
		return
	}
	before := oldObject[core.Patch](w)
	if before == nil {
		what := "vulnerable services"
		if len(now.Nodes) > 0 {
			what = "the machines of nodes"
		}
		if now.Vulnerability != "" {
			what = now.Vulnerability
		}
		w.add(core.TopicPatching, notable, core.Notice{}, "%s has begun patch %s for %s: %s", now.By, now.ID, what, now.State)
	}
	for i := range now.Steps {
		s := &now.Steps[i]
		if before != nil && i < len(before.Steps) && before.Steps[i].State == s.State {
			continue
		}
		about := core.Notice{Service: s.Service}
		switch s.State {
		case core.StepRolling:
			w.add(core.TopicPatching, notable, about, "service %s gets %s", s.Service, describeReplacement(s))
		case core.StepPatched:
			if s.Result == core.ResultDoubtful {
				w.add(core.TopicPatching, warning, about, "service %s has its new artifact, but %s", s.Service, s.Note)
				continue
			}
			if len(s.Fixes) == 0 {
				w.add(core.TopicPatching, notable, about, "service %s has returned to %s", s.Service, s.To.Source)
				continue
			}
			w.add(core.TopicPatching, notable, about, "service %s is patched: %s is gone",
				s.Service, strings.Join(s.Fixes, ", "))
		case core.StepRefused:
			w.add(core.TopicPatching, warning, about, "service %s is not patched: %s", s.Service, s.Note)
		case core.StepFailed:
			w.add(core.TopicPatching, warning, about, "service %s %s: %s", s.Service, describeFailedStep(s, now.Auto), s.Note)
		}
	}
	for i := range now.Nodes {
		var was core.PatchStepState
		if before != nil && i < len(before.Nodes) {
			was = before.Nodes[i].State
		}
		if n := &now.Nodes[i]; was != n.State {
			w.describePatchNode(n)
		}
	}
	if before != nil && !before.State.Over() && now.State.Over() {
		w.add(core.TopicPatching, notable, core.Notice{}, "patch %s is %s", now.ID, now.State)
	}
}

// describeReplacement says what a step of a patch rolls out.
func describeReplacement(s *core.PatchStep) string {
	text := s.To.Source + " instead of " + s.From.Source
	if s.To.IsDerived() {
		text = "an artifact derived from " + s.To.Source + " (" + s.To.Parent.Short() + ") with " +
			patch.DescribePackages(s.Packages, 10)
	} else if s.From.IsDerived() {
		text = s.To.Source + " instead of its derived artifact"
	}

	if len(s.Fixes) > 0 {
		text += ", which fixes " + strings.Join(s.Fixes, ", ")
	}
	return text
}

// describeFailedStep says what a service runs after its patch has failed.
func describeFailedStep(s *core.PatchStep, isAutomatic bool) string {
	switch {
	case s.Result == core.ResultBroken:
		return "has its new artifact, and fails with it"
	case s.Retry && isAutomatic:
		return "was rolled back to the vulnerable version, and the patch is tried again in an hour"
	}
	return "was rolled back to the vulnerable version"
}
