package gitsource

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/secrets"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const (
	// convertTimeout limits one conversion, with the downloads of its files. The converter's own limits end a large
	// project much sooner; this is for what they do not foresee.
	convertTimeout = time.Minute
	// maxNotes limits the stored notes, and maxNote the characters of each.
	maxNotes = 50
	maxNote  = 500
)

// convert gives a declaration the set of a commit's compose files. It returns why the commit cannot be applied.
func (f *follower) convert(ctx context.Context, content tree, d *declaration) error {
	if applied := f.status().Applied; f.hasSameInputs(content, applied) {
		d.isUnchanged, d.notes = true, applied.Notes
		return nil
	}

	project, checkout, err := compose.OpenCommit(content, f.source)
	defer checkout.Close()
	if err != nil {
		return err
	}
	if err := f.runPasses(ctx, project, d); err != nil {
		return err
	}

	project.Conversion.ForgetSettled(&d.set)
	for _, note := range project.Conversion.Notes {
		if note.Rank != compose.Harmless && len(d.notes) < maxNotes {
			d.notes = append(d.notes, spec.Line(note.String(), maxNote))
		}
	}
	d.project, d.inputs = project, new(checkout.Inputs())
	return nil
}

// hasSameInputs reports whether a commit leaves alone all files that the applied one was converted from.
func (f *follower) hasSameInputs(content tree, applied *core.AppliedCommit) bool {
	if applied == nil || applied.Inputs == nil || applied.Generation != f.source.Generation {
		return false
	}
	return compose.DigestInputs(content, *applied.Inputs) == applied.Inputs.Digest
}

// runPasses converts a project as the client does, with the answers of the leader.
func (f *follower) runPasses(ctx context.Context, project *compose.Project, d *declaration) error {
	draft, err := f.runPass(ctx, project, compose.Draft)
	if err != nil {
		return err
	}
	project.NoteDraft(&draft)
	if err := f.authorize(ctx, draft); err != nil { // before anything is told about services or secrets
		return err
	}

	cluster := leaderCluster{f.Engine, f.State.View(), commitMeta(f.source, core.VerbServiceApply, d.commit)}
	if err := readCluster(ctx, project, cluster, &draft); err != nil {
		d.mayPass = true
		return err
	}
	unnamed, err := f.runPass(ctx, project, compose.Unnamed)
	if err != nil {
		return err
	}
	if err := project.ReadHostnames(ctx, cluster, &unnamed); err != nil {
		d.mayPass = true
		return err
	}

	d.set, err = f.runPass(ctx, project, compose.Last)
	if err != nil {
		return err
	}
	if err := compose.KeepSecretUsers(ctx, cluster, &d.set); err != nil {
		return err
	}
	return f.authorize(ctx, d.set)
}

// readCluster learns what the cluster knows of a draft's secrets, services and images.
func readCluster(ctx context.Context, project *compose.Project, cluster leaderCluster, draft *core.Set) error {
	if err := project.Conversion.RefuseMissingSecrets(cluster.hasValue); err != nil {
		return err
	}

	err := project.ReadExisting(ctx, cluster)
	if _, is := errors.AsType[*compose.OtherProjectError](err); is {
		return core.Errorf(core.CodeConflict, "%w", err).WithHint("choose another name in the compose block of the source")
	}
	if err != nil {
		return err
	}
	return project.ReadImages(ctx, cluster, draft)
}

// runPass converts and evaluates the files once.
func (f *follower) runPass(ctx context.Context, project *compose.Project, pass compose.Pass) (core.Set, error) {
	variables, err := f.convertInTime(ctx, project)
	if refusal, is := errors.AsType[*compose.RefusalError](err); is {
		return core.Set{}, core.Errorf(core.CodeInvalid, "%w", err).WithHint("%s", strings.Join(refusal.Reasons[1:], "\n"))
	}
	if err != nil {
		return core.Set{}, err
	}

	var set core.Set
	files, diags := project.Load(pass)
	if !diags.HasErrors() {
		options := spec.Options{Variables: variables, VarFiles: f.source.Spec.VarFiles, Schemas: f.Engine.Schemas()}
		set, diags = files.Evaluate(options)
	}
	if !diags.HasErrors() {
		return set, nil
	}

	// The author of the commit never sees the converted text, so the message begins with a place in their own file.
	first := diags[slices.IndexFunc(diags, func(d *hcl.Diagnostic) bool { return d.Severity == hcl.DiagError })]
	refusal := diagnosticsError(diags, files)
	if place := project.Locate(first.Subject); place != "" {
		refusal.Message = fmt.Sprintf("%s: %s: %s", place, first.Summary, first.Detail)
	}
	return core.Set{}, refusal
}

// convertInTime is Project.Convert with a timeout. The converter cannot be cancelled, but it ends soon after the caller
// has closed its Checkout.
func (f *follower) convertInTime(ctx context.Context, project *compose.Project) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, convertTimeout)
	defer cancel()

	var variables map[string]string
	converted, done := *project, make(chan error, 1)
	go func() {
		defer func() { // as in runRound, which cannot recover for another goroutine
			if value := recover(); value != nil {
				f.log.Error("panic", "cause", value, "stack", string(debug.Stack()))
				done <- errors.New("internal error; the log of the leader has the cause")
			}
		}()
		var err error
		variables, err = converted.Convert(ctx)
		done <- err
	}()

	select {
	case err := <-done:
		*project = converted
		return variables, err
	case <-ctx.Done():
		return nil, core.Errorf(core.CodeUnavailable, "%s was not converted within %s",
			project.Options.Files[0], convertTimeout)
	}
}

// changesOf returns the changes of a commit. For compose files, it adds the one-shot services that must run again.
// Their marks are no part of the stored declarations, which must stay the same while the files do.
func (f *Feature) changesOf(
	ctx context.Context, r state.Reader, source *core.Source, d *declaration,
) (*commitChanges, error) {
	changes, err := f.compareCommit(r, source, d.set, nil)
	if err != nil || d.project == nil || len(d.project.Conversion.Awaited) == 0 {
		return changes, err
	}

	d.project.KeepReleaseMarks(&changes.changed)
	meta := commitMeta(source, core.VerbServiceApply, d.commit)
	plan, err := f.Engine.Preview(ctx, deploy.Change{Meta: meta, Set: changes.changed})
	if err != nil {
		return nil, d.explain(err)
	}

	marked := core.Set{Services: slices.Clone(d.set.Services)}
	d.project.KeepReleaseMarks(&marked)
	changes, err = f.compareCommit(r, source, d.set, d.project.RepeatOneShots(&marked, &plan))
	if err != nil {
		return nil, err
	}
	d.project.KeepReleaseMarks(&changes.changed)
	d.project.RepeatOneShots(&changes.changed, &plan)
	return changes, nil
}

// explain adds to the refusal of a project all that the nodes must allow, so that one restart of instard is enough.
func (d *declaration) explain(err error) error {
	refusal, is := core.AsError(err)
	if !is || refusal.Code != core.CodeInvalid {
		return err
	}
	if d.project == nil || d.project.Conversion.NodeConfig == "" {
		return err
	}
	explained := *refusal
	explained.Hint += "\nif a node does not allow something, here is all that the project needs; " + setting.Advice +
		"\n" + d.project.Conversion.NodeConfig
	return &explained
}

// newNotes returns, as Markdown, the notes of a merge request that the applied commit does not have at any line.
func (p *planner) newNotes(d *declaration) string {
	withoutPlace := func(note string) string {
		_, text, _ := strings.Cut(note, ": ")
		return text
	}
	known := map[string]bool{}
	if applied := p.status().Applied; applied != nil {
		for _, note := range applied.Notes {
			known[withoutPlace(note)] = true
		}
	}

	notes := slices.DeleteFunc(slices.Clone(d.notes), func(note string) bool { return known[withoutPlace(note)] })
	if len(notes) == 0 {
		return ""
	}
	// A note is one line, and the indentation makes it code, so that a file's text cannot become Markdown.
	return "\nThis works in another way than under Compose:\n\n    " + strings.Join(notes, "\n    ") + "\n"
}

// leaderCluster implements compose.Cluster on the leader.
type leaderCluster struct {
	engine *deploy.Engine
	view   *state.View
	meta   core.Meta
}

func (c leaderCluster) DescribeImages(ctx context.Context, set core.Set) (map[string]core.Image, error) {
	described, err := c.engine.DescribeImages(ctx, c.meta, set)
	images := map[string]core.Image{}
	for service, image := range described {
		if image != nil {
			images[service] = *image
		}
	}
	return images, err
}

func (c leaderCluster) FindHostnames(ctx context.Context, set core.Set) (map[string]string, error) {
	return c.engine.FindHostnames(ctx, c.meta, set)
}

func (c leaderCluster) AllVolumes(context.Context) (volumes []core.Volume, _ error) {
	for _, volume := range state.Volumes.All(c.view) {
		volumes = append(volumes, volume)
	}
	return volumes, nil
}

func (c leaderCluster) DesiredSpec(_ context.Context, service string) (core.Spec, error) {
	desired, exists := state.DesiredService(c.view, service)
	if !exists {
		return core.Spec{}, nil
	}
	return desired.Spec, nil
}

func (c leaderCluster) SecretUsers(_ context.Context, name string) (users []string, _ error) {
	secret, _ := state.Secrets.Get(c.view, name)
	for _, user := range secrets.SecretUsers(c.view, name, 0) {
		if service, _, _ := strings.Cut(user, "/"); slices.Contains(secret.Services, service) {
			users = append(users, service)
		}
	}
	return users, nil
}

func (c leaderCluster) hasValue(name string) bool {
	secret, _ := state.Secrets.Get(c.view, name)
	return secret.Value != 0 && secret.Removed.IsZero()
}
