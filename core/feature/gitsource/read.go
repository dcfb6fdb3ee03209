package gitsource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/platform/git"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/textfile"
)

// Limits of stored texts.
const (
	maxSubject = 200      // characters; also of the author
	maxError   = 1000     // characters
	maxDetail  = 16 << 10 // bytes
)

// readSecret returns the current value of a secret as text, without the line end that editors and echo add. An empty
// name has an empty value.
func (f *Feature) readSecret(ctx context.Context, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	view := f.State.View()
	secret, _ := state.Secrets.Get(view, name)
	value, exists := state.SecretValues.Get(view, core.SecretValueID(name, secret.Value))
	if !exists {
		return "", fmt.Errorf("the secret %q has no value: set it with `instar secret set %s`", name, name)
	}
	data, err := f.Secrets.Open(ctx, &value)
	if err != nil {
		return "", fmt.Errorf("secret %q: %w", name, err)
	}
	data, err = textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("the secret %q is not text", name) // without the cause, which may quote the value
	}
	return strings.TrimSpace(string(textfile.Lines(data))), nil
}

// withRemote calls use with the open repository and the newest commit of the branch.
func (f *follower) withRemote(
	ctx context.Context, use func(ctx context.Context, remote *git.Remote, head string) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &f.source.Spec
	url, err := spec.ParseGitURL(s.URL)
	if err != nil {
		return err
	}
	secret, err := f.readSecret(ctx, s.Credentials)
	if err != nil {
		return err
	}
	remote, err := git.Open(ctx, git.Access{
		URL: url, Username: s.Username, Secret: secret, HostKeys: s.HostKeys, HTTP: f.http,
	})
	if err != nil {
		return fmt.Errorf("%s: %w", s.URL, err)
	}
	defer remote.Close()
	head := remote.Resolve("refs/heads/" + s.Branch)
	switch other := remote.DefaultBranch(); {
	case head != "":
		return use(ctx, remote, head)
	case remote.Resolve("refs/tags/"+s.Branch) != "":
		return fmt.Errorf("%s has no branch named %q: that is a tag, and a source follows only branches", s.URL, s.Branch)
	case other != "" && other != s.Branch:
		return fmt.Errorf("%s has no branch named %q: push it, or declare branch = %q", s.URL, s.Branch, other)
	}
	return fmt.Errorf("%s has no branch named %q: push it, or declare another branch", s.URL, s.Branch)
}

// declaration is the evaluated content of a commit.
type declaration struct {
	commit  core.Commit
	set     core.Set
	invalid error // why the commit cannot be applied
	parents []string

	// These are only for compose files.
	project *compose.Project
	inputs  *core.CommitInputs
	notes   []string
	// isUnchanged: the commit has the inputs of the applied one, so it was not converted, and set is empty.
	isUnchanged bool
	// mayPass: invalid comes from the cluster or a registry, so it can end without another commit.
	mayPass bool
}

// read fetches and evaluates a commit. An error means that the repository cannot be read, not that the commit is bad.
func (f *follower) read(ctx context.Context, remote *git.Remote, id string) (*declaration, error) {
	commit, err := remote.Fetch(ctx, id)
	if errors.Is(err, git.ErrTooLarge) {
		return &declaration{commit: core.Commit{ID: id}, invalid: err}, nil
	}
	if err != nil {
		return nil, err
	}
	return f.evaluate(ctx, commit, commit)
}

// tree has the files of a commit, or of a merge.
type tree interface {
	compose.Repository
	// Err returns why the files could not be read, if that is not the fault of the commit.
	Err() error
}

// evaluate is read for a fetched commit. It parses no file before the signature is verified.
func (f *follower) evaluate(ctx context.Context, commit *git.Commit, content tree) (*declaration, error) {
	s, d := &f.source.Spec, &declaration{commit: commit.Describe(), parents: commit.Parents()}
	d.commit.Subject, d.commit.Author = spec.Line(d.commit.Subject, maxSubject), spec.Line(d.commit.Author, maxSubject)
	d.commit.Signer, d.invalid = verify(commit, s.SignedBy)
	if d.invalid != nil {
		return d, nil //nolint:nilerr // the declaration has the error
	}

	if s.Compose != nil {
		d.invalid = f.convert(ctx, content, d)
	} else {
		d.invalid = f.evaluateFiles(ctx, content, d)
	}
	switch err := content.Err(); {
	case errors.Is(err, git.ErrTooLarge):
		d.invalid = err
	case err != nil:
		return nil, err
	}
	return d, nil
}

// evaluateFiles gives a declaration the set of a commit's HCL files.
func (f *follower) evaluateFiles(ctx context.Context, content tree, d *declaration) error {
	s := &f.source.Spec
	files, diags := spec.LoadRepository(content, s.Path)
	if !diags.HasErrors() {
		d.set, diags = files.Evaluate(spec.Options{Variables: s.Variables, VarFiles: s.VarFiles, Schemas: f.Engine.Schemas()})
	}
	if !diags.HasErrors() {
		return f.authorize(ctx, d.set)
	}

	err := diagnosticsError(diags, files)
	if compose.Find(compose.NewCheckout(content, s.Path, "/"), s.Path) != nil {
		return err.WithHint("%s\nto follow the compose file of this folder, add compose {} to the source", err.Hint)
	}
	return err
}

func (f *follower) authorize(ctx context.Context, set core.Set) error {
	err := f.Engine.Authorize(ctx, set)
	if e, is := core.AsError(err); is && e.Remedies.Has("token create") {
		return e.WithHint("an administrator can add it to the services of the source")
	}
	return err
}

// verify returns the fingerprint of the key that has signed a commit. Without keys, it accepts every commit.
func verify(commit *git.Commit, signedBy []string) (signer string, err error) {
	if len(signedBy) == 0 {
		return "", nil
	}
	keys, err := git.ParseKeys(signedBy)
	if err != nil {
		return "", err
	}
	signer, err = keys.Verify(commit)
	if err != nil {
		return "", core.Errorf(core.CodeDenied, "%w", err).
			WithHint("push a commit that is signed with a key in signed_by: git commit -S")
	}
	return signer, nil
}

// diagnosticsError returns the first error as the message, and all errors with their lines as the hint.
func diagnosticsError(diags hcl.Diagnostics, files *spec.Sources) *core.Error {
	diags = slices.DeleteFunc(diags, func(d *hcl.Diagnostic) bool { return d.Severity != hcl.DiagError })
	const columns = 120
	var all strings.Builder
	_ = spec.Format(&all, diags, files.Files(), false, columns) // a Builder does not fail
	first, place := diags[0], ""
	if first.Subject != nil {
		place = fmt.Sprintf("%s:%d: ", first.Subject.Filename, first.Subject.Start.Line)
	}
	return core.Errorf(core.CodeInvalid, "%s%s: %s", place, first.Summary, first.Detail).WithHint("%s", all.String())
}

func newRefusal(commit core.Commit, err error) *core.RefusedCommit {
	r := &core.RefusedCommit{Commit: commit, Error: spec.Line(err.Error(), maxError)}
	if e, is := core.AsError(err); is {
		r.Detail = strings.TrimSpace(strings.ToValidUTF8(e.Hint[:min(len(e.Hint), maxDetail)], ""))
	}
	return r
}

// explanation returns the whole text of a refusal.
func explanation(r *core.RefusedCommit) string { return strings.TrimSpace(r.Error + "\n\n" + r.Detail) }
