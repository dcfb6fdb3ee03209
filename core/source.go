package core

import (
	"slices"
	"time"
)

// The kinds of objects with which a cluster follows Git repositories; since LevelDelivery.
const (
	KindSource       Kind = "source"        // Source, by its name
	KindSourceStatus Kind = "source_status" // SourceStatus, by the source's name
)

// Source is a branch of a Git repository whose declarations the leader applies.
type Source struct {
	Format int        `json:"format"`
	Name   string     `json:"name"`
	Spec   SourceSpec `json:"spec"`
	// Generation grows with every change by an operator. The leader then applies the branch again.
	Generation int    `json:"generation"`
	Paused     string `json:"paused,omitempty"` // the principal that has paused the source; empty: it is not paused
}

// Principal returns the name of the source in the audit log and in policies.
func (s *Source) Principal() string { return "source:" + s.Name }

// DeclaredSource is a source as an operator declares it.
type DeclaredSource struct {
	Name string     `json:"name"`
	Spec SourceSpec `json:"spec"`
}

// SourceSpec is the declaration of a source. It has the names of secrets, never their values.
type SourceSpec struct {
	URL      string   `json:"url"`
	Branch   string   `json:"branch,omitempty"`
	Path     string   `json:"path,omitempty"` // a directory or a file in the repository
	Interval Duration `json:"interval,omitempty"`
	Prune    bool     `json:"prune,omitempty"` // delete services that the branch no longer declares
	// Services are the services that the source may change, as in the token of a deployer.
	Services  []string          `json:"services,omitempty"`
	Variables map[string]string `json:"variables,omitempty"` // values of HCL variables, as with -var
	VarFiles  []string          `json:"var_files,omitempty"` // paths in the repository

	Username    string   `json:"username,omitempty"`
	Credentials string   `json:"credentials,omitempty"` // the secret with a token, a password or a private SSH key
	HostKeys    []string `json:"host_keys,omitempty"`   // public keys of the SSH server
	CA          string   `json:"ca,omitempty"`          // PEM; trusted in addition to the machine's authorities
	// SignedBy are public SSH or OpenPGP keys. If there are any, one of them must have signed the commit.
	SignedBy []string `json:"signed_by,omitempty"`
	// WebhookSecret is the secret that authenticates webhooks; empty: the source has no webhook.
	WebhookSecret string     `json:"webhook_secret,omitempty"`
	Forge         *ForgeSpec `json:"forge,omitempty"` // nil: no results on commits, and no plans on merge requests
	// Compose says that Path has the files of Docker Compose, and no declarations. Since LevelOutcomes.
	Compose *ComposeSpec `json:"compose,omitempty"`
}

// ComposeSpec describes the Compose project that a source follows.
type ComposeSpec struct {
	Name      string   `json:"name,omitempty"`      // of the project; empty: as in Compose
	Directory string   `json:"directory,omitempty"` // of the project on the node, for bound paths
	Files     []string `json:"files,omitempty"`     // relative to the source's Path; empty: those that Compose finds
	Profiles  []string `json:"profiles,omitempty"`
}

// Secrets returns the sorted names of the secrets that the source uses.
func (s *SourceSpec) Secrets() []string {
	names := []string{s.Credentials, s.WebhookSecret}
	if s.Forge != nil {
		names = append(names, s.Forge.Token)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// ForgeKind is a product that hosts repositories and merge requests.
type ForgeKind string

// The supported forges.
const (
	ForgeGitHub ForgeKind = "github"
	ForgeGitLab ForgeKind = "gitlab"
	ForgeGitea  ForgeKind = "gitea" // also Forgejo
)

// ForgeSpec configures the access to the HTTP API of a forge.
type ForgeSpec struct {
	Kind       ForgeKind `json:"kind"`
	API        string    `json:"api,omitempty"`        // "https://api.github.com"
	Repository string    `json:"repository,omitempty"` // "owner/name"
	Token      string    `json:"token,omitempty"`      // the secret with the API token
	NoPlans    bool      `json:"no_plans,omitempty"`   // merge requests get no plans
}

// Commit describes a Git commit.
type Commit struct {
	ID      string    `json:"id"`
	Subject string    `json:"subject,omitempty"`
	Author  string    `json:"author,omitempty"` // as the commit says; not verified
	Time    time.Time `json:"time,omitzero"`    // of the committer
	Signer  string    `json:"signer,omitempty"` // fingerprint of the verified key
}

// Short returns the abbreviated id.
func (c Commit) Short() string { return c.ID[:min(len(c.ID), 10)] }

// AppliedCommit is a commit whose declarations have become the desired state.
type AppliedCommit struct {
	Commit     Commit    `json:"commit"`
	At         time.Time `json:"at"`
	Generation int       `json:"generation"` // of the source
	Digest     Digest    `json:"digest"`     // of the evaluated declarations
	Rollouts   []string  `json:"rollouts,omitempty"`
	Pruned     []string  `json:"pruned,omitempty"` // the services that it has deleted
	// Declarations has what the commit declares, sorted by kind and name. The next commit applies only those that
	// differ. A version that does not know the field drops it, and the leader then reads the commit again.
	Declarations []SourceDeclaration `json:"declarations,omitempty"`
	// Inputs and Notes are only for compose files. Notes tell what works in another way than under Compose.
	Inputs *CommitInputs `json:"inputs,omitempty"`
	Notes  []string      `json:"notes,omitempty"`
}

// CommitInputs are the paths of a repository on which the conversion of a project has depended. A commit that leaves
// them alone changes nothing, also if a newer version of instar would convert them in another way.
type CommitInputs struct {
	Read   []string `json:"read,omitempty"`   // files and directories whose content counts
	Probed []string `json:"probed,omitempty"` // only their type counts, or that they are absent
	Digest Digest   `json:"digest"`
}

// SourceDeclaration is a service, an environment or a secret as a source has last applied it.
type SourceDeclaration struct {
	Kind   Kind   `json:"kind"`
	Name   string `json:"name"`
	Digest Digest `json:"digest"` // of the evaluated declaration
	// Result is the digest of the desired state that it has led to, without the parts that change by themselves; empty
	// for a secret.
	Result Digest `json:"result,omitempty"`
	Count  *int   `json:"count,omitempty"` // of a service; nil: it declares none
}

// SourceDifference is a service or an environment whose desired state is not what its source declares.
type SourceDifference struct {
	Kind    Kind   `json:"kind"`
	Name    string `json:"name"`
	Message string `json:"message"` // "it was rolled back to revision 3"
}

// RefusedCommit is a commit that has changed nothing because of an error.
type RefusedCommit struct {
	Commit Commit `json:"commit"`
	Error  string `json:"error"`            // one line
	Detail string `json:"detail,omitempty"` // diagnostics, or a hint
}

// SourceStatus is what the leader has done with a source. A poll that finds nothing new writes nothing.
type SourceStatus struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	// Generation is the generation of the source with which the leader has last tried the branch.
	Generation int            `json:"generation"`
	Applied    *AppliedCommit `json:"applied,omitempty"`
	Refused    *RefusedCommit `json:"refused,omitempty"` // the newest commit of the branch, if it was refused
	// Services are those that the applied commit declares. No other source may declare them.
	Services []string `json:"services,omitempty"`
	// Undeclared are services that only earlier commits have declared, and that were not pruned.
	Undeclared []string `json:"undeclared,omitempty"`
	// Failing is set while the repository cannot be read, Reporting while commits cannot get their results, and
	// Planning while merge requests cannot get their plans.
	Failing   *Failing `json:"failing,omitempty"`
	Reporting *Failing `json:"reporting,omitempty"`
	Planning  *Failing `json:"planning,omitempty"`
}

// SourceState summarises the status of a source.
type SourceState string

// The states of a source.
const (
	SourcePending     SourceState = "pending" // the leader has not read the branch since the source was changed
	SourceRollingOut  SourceState = "rolling_out"
	SourceApplied     SourceState = "applied"
	SourceFailed      SourceState = "failed" // a rollout of the applied commit has failed
	SourceRefused     SourceState = "refused"
	SourceUnreachable SourceState = "unreachable"
	SourcePaused      SourceState = "paused"
)

// IsFailure reports whether the cluster does not follow the branch because of an error.
func (s SourceState) IsFailure() bool {
	return s == SourceFailed || s == SourceRefused || s == SourceUnreachable
}

// SourceView is a source with its status.
type SourceView struct {
	Source  Source       `json:"source"`
	Status  SourceStatus `json:"status"`
	State   SourceState  `json:"state"`
	Message string       `json:"message"` // explains State
	// Differences stay until a commit changes their declaration, or an operator syncs the source.
	Differences []SourceDifference `json:"differences,omitempty"`
}

// SourcePlan is what declaring a source would do.
type SourcePlan struct {
	Source string `json:"source"`
	Action Action `json:"action"` // none, create or update
	Diff   []Diff `json:"diff,omitempty"`
	// Commit is the newest commit of the branch. Plan and Prunes are its changes, unless Error says why it cannot be
	// applied.
	Commit *Commit  `json:"commit,omitempty"`
	Plan   *Plan    `json:"plan,omitempty"`
	Prunes []string `json:"prunes,omitempty"`
	Error  string   `json:"error,omitempty"`
	Notes  []string `json:"notes,omitempty"` // as in AppliedCommit
}
