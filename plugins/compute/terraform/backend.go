package terraform

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-exec/tfexec"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// With a backend, each instance has a workspace. Its state has everything that another node needs to find, read and
// destroy the instance: two resources of terraform itself. The first is applied before the module, the second after it.
const (
	workspacePrefix = "instar-"
	recordResource  = "instar_record"
	resultResource  = "instar_result"
	unsavedState    = "errored.tfstate"
	overrideFile    = "instar_override.tf.json"
)

// remoteRecord is the input of the resource instar_record.
type remoteRecord struct {
	Record record `json:"record"`
	Folder string `json:"folder"` // the module with its inputs: a compressed archive of pack, in base64
}

// writeBackend says in an instance's folder where its state is, whatever the module declares.
func (t *target) writeBackend(ctx context.Context, work string, rec *record) error {
	t.mu.Lock()
	backend := t.config.Backend
	t.mu.Unlock()
	if len(backend) == 0 {
		return writeOverride(work, backend)
	}
	var packed bytes.Buffer
	compressed := gzip.NewWriter(&packed)
	if err := errors.Join(pack(ctx, work, compressed), compressed.Close()); err != nil {
		return err
	}
	if err := writeOverride(work, backend); err != nil {
		return err
	}
	return writeResource(work, recordResource, remoteRecord{
		Record: *rec, Folder: base64.StdEncoding.EncodeToString(packed.Bytes()),
	})
}

func writeOverride(dir string, backend map[string]string) error {
	kind, settings := "local", map[string]string{}
	for name, value := range backend {
		if name == "type" {
			kind = value
		} else {
			settings[name] = escape(value)
		}
	}
	return durable.WriteJSON(filepath.Join(dir, overrideFile), map[string]any{
		"terraform": map[string]any{"backend": map[string]any{kind: settings}},
	})
}

// writeResource declares a resource that does nothing but keep a value in the state.
func writeResource(dir, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dir, name+".tf.json"), map[string]any{
		"resource": map[string]any{"terraform_data": map[string]any{name: map[string]any{"input": escape(string(text))}}},
	})
}

// escape protects a text from terraform, which reads ${ and %{ in JSON as templates.
func escape(text string) string {
	return strings.NewReplacer("${", "$${", "%{", "%%{").Replace(text)
}

// beginRemote makes the instance's workspace, and puts its record there.
func (j *job) beginRemote(ctx context.Context, tf *tfexec.Terraform, out *output) error {
	if len(j.Backend) == 0 {
		return nil
	}
	if err := j.began(); err != nil {
		return err
	}
	if err := tf.WorkspaceNew(ctx, workspacePrefix+filepath.Base(j.Dir)); err != nil {
		return err
	}
	return tf.ApplyJSON(ctx, out, tfexec.Target("terraform_data."+recordResource))
}

// endRemote puts the result into the state. Without it, another node would take the instance for an incomplete one.
func (j *job) endRemote(ctx context.Context, tf *tfexec.Terraform, out *output, r result) error {
	if len(j.Backend) == 0 {
		return nil
	}
	if err := writeResource(filepath.Join(j.Dir, workDir), resultResource, r); err != nil {
		return err
	}
	return tf.ApplyJSON(ctx, out, tfexec.Target("terraform_data."+resultResource))
}

// selectRemote selects the workspace of an instance, which another node may have created. It returns false if there is
// none. If terraform could not store its state there, it has left a file, and only that has all resources.
func (j *job) selectRemote(ctx context.Context, tf *tfexec.Terraform) (bool, error) {
	if len(j.Backend) == 0 {
		return true, nil
	}
	name := workspacePrefix + filepath.Base(j.Dir)
	there, _, err := tf.WorkspaceList(ctx)
	if err != nil || !slices.Contains(there, name) {
		return false, err
	}
	if err := tf.WorkspaceSelect(ctx, name); err != nil {
		return false, err
	}
	unsaved := filepath.Join(j.Dir, workDir, unsavedState)
	if !j.hasUnsavedState() {
		return true, nil
	}
	if err := tf.StatePush(ctx, unsaved, tfexec.Force(true), tfexec.Lock(false)); err != nil { // its own lock may be left
		return false, err
	}
	return true, os.Remove(unsaved)
}

func (j *job) hasUnsavedState() bool {
	_, err := os.Stat(filepath.Join(j.Dir, workDir, unsavedState))
	return !errors.Is(err, os.ErrNotExist)
}

// removeRemote removes the workspace of an instance of which nothing is left.
func (j *job) removeRemote(ctx context.Context, tf *tfexec.Terraform) error {
	if len(j.Backend) == 0 {
		return nil
	}
	name := workspacePrefix + filepath.Base(j.Dir)
	if err := tf.WorkspaceSelect(ctx, "default"); err != nil {
		return err
	}
	there, _, err := tf.WorkspaceList(ctx)
	if err != nil || !slices.Contains(there, name) {
		return err
	}
	return tf.WorkspaceDelete(ctx, name, tfexec.Force(true))
}

// findAnywhere returns an instance that this or another node has created, or nil.
func (t *target) findAnywhere(ctx context.Context, id string) (*instance, error) {
	if i := t.find(id); i != nil {
		return i, nil
	}
	err := t.adopt(ctx)
	return t.find(id), err
}

// adopt reads the backend, and records for the target's health whether it has answered.
func (t *target) adopt(ctx context.Context) error {
	err := t.readBackend(ctx)
	if ctx.Err() != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	wasDown := t.backendDown != nil
	t.backendDown = nil
	if sdk.CodeOf(err) == sdk.CodeUnavailable {
		t.backendDown = err
	}
	if wasDown != (t.backendDown != nil) {
		t.Probes.Changed()
	}
	return err
}

// retryBackend reads the backend in the background, unless the last retry still runs.
func (t *target) retryBackend() {
	if t.retrying.Swap(true) {
		return
	}
	t.Calls.Go(func() {
		defer t.retrying.Store(false)
		_ = t.adopt(t.Calls.Context()) // the target's health has the result
	})
}

// readBackend finds the instances that other nodes have created or destroyed in the backend.
func (t *target) readBackend(ctx context.Context) error {
	t.mu.Lock()
	backend, env := t.config.Backend, t.config.Env
	binary, err := t.config.binary()
	t.mu.Unlock()
	if len(backend) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	t.backend.Lock()
	defer t.backend.Unlock()
	before := t.all()
	dir := filepath.Join(t.StateDir, "backend")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return durable.Explain(err, t.StateDir)
	}
	if err := writeOverride(dir, backend); err != nil {
		return err
	}
	tf, err := terraformIn(dir, binary, env, filepath.Join(t.StateDir, "plugins"))
	if err != nil {
		return err
	}
	out := &output{log: &bytes.Buffer{}}
	if err := tf.InitJSON(ctx, out, tfexec.Reconfigure(true)); err != nil {
		return sdk.Unavailable(0, "the backend of the states: %s", out.explain(err))
	}
	workspaces, _, err := tf.WorkspaceList(ctx)
	if err != nil {
		return sdk.Unavailable(0, "the backend of the states: %w", err)
	}
	for _, i := range before {
		if err := t.forgetRemoved(ctx, i, workspaces); err != nil {
			return err
		}
	}
	for _, name := range workspaces {
		id, ours := strings.CutPrefix(name, workspacePrefix)
		if !ours || !statedir.IsID(id) || t.find(id) != nil {
			continue
		}
		if err := t.adoptOne(ctx, tf, name, id); err != nil {
			return fmt.Errorf("workspace %s: %w", name, err)
		}
	}
	return nil
}

// forgetRemoved forgets an instance that another node has destroyed. One whose state is elsewhere, because it was
// created before the target's configuration has changed, stays.
func (t *target) forgetRemoved(ctx context.Context, i *instance, workspaces []string) error {
	if slices.Contains(workspaces, workspacePrefix+i.record.Spec.ID) {
		return nil
	}
	now, err := os.ReadFile(filepath.Join(t.StateDir, "backend", overrideFile))
	if err != nil {
		return err
	}
	own, err := os.ReadFile(filepath.Join(i.dir, workDir, overrideFile))
	if err != nil || !bytes.Equal(own, now) {
		return err
	}
	unlock, err := t.IDs.Lock(ctx, i.record.Spec.ID)
	if err != nil {
		return err
	}
	defer unlock()
	i.mu.Lock()
	gone := i.run == nil && i.began
	i.mu.Unlock()
	if !gone || t.find(i.record.Spec.ID) != i {
		return nil
	}
	return t.forget(i)
}

// adoptOne reads the instance of a workspace from its state.
func (t *target) adoptOne(ctx context.Context, tf *tfexec.Terraform, workspace, id string) error {
	if err := tf.WorkspaceSelect(ctx, workspace); err != nil {
		return err
	}
	text, err := tf.StatePull(ctx)
	if err := errors.Join(err, tf.WorkspaceSelect(ctx, "default")); err != nil {
		return err
	}
	var remote remoteRecord
	if ok, err := readResource(text, recordResource, &remote); !ok || err != nil {
		return err // without a record nothing has been created yet
	}
	var r result
	complete, err := readResource(text, resultResource, &r)
	if err != nil {
		return err
	}
	if !complete {
		r = result{Error: interrupted, Killed: true, At: time.Now().UTC()}
	}
	packed, err := base64.StdEncoding.DecodeString(remote.Folder)
	if err != nil {
		return err
	}
	archive, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	unlock, err := t.IDs.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	if t.find(id) != nil {
		return nil
	}
	return t.write(ctx, &remote.Record, func(dir, work string) error {
		return errors.Join(unpack(archive, work), durable.WriteFile(filepath.Join(dir, beganFile), nil, 0o600),
			durable.WriteJSON(filepath.Join(dir, appliedFile), r))
	})
}

// readResource reads the value of a resource that writeResource has declared. It returns false if the state does not
// have it.
func readResource(state, name string, into any) (bool, error) {
	if strings.TrimSpace(state) == "" {
		return false, nil
	}
	var s struct {
		Resources []struct {
			Type, Name string
			Instances  []struct {
				Attributes struct {
					Input struct {
						Value string `json:"value"`
					} `json:"input"`
				} `json:"attributes"`
			} `json:"instances"`
		} `json:"resources"`
	}
	if err := json.Unmarshal([]byte(state), &s); err != nil {
		return false, fmt.Errorf("read the state: %w", err)
	}
	for _, r := range s.Resources {
		if r.Type == "terraform_data" && r.Name == name && len(r.Instances) == 1 {
			return true, json.Unmarshal([]byte(r.Instances[0].Attributes.Input.Value), into)
		}
	}
	return false, nil
}
