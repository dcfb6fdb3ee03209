package terraform

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/terraform-config-inspect/tfconfig"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// CheckWorkload implements sdk.WorkloadChecker. It checks the names and placeholders of the inputs, and that none is
// missing.
func (t *target) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	var w workload
	if err := sdk.Decode(workloadSchema, spec.Config, &w); err != nil {
		return err
	}
	if !isDigest.MatchString(spec.Artifact.Digest) {
		return sdk.InvalidConfig("artifact.source", "the service needs an artifact with a module")
	}
	if err := t.Fetch(ctx, spec.Artifact, nil); err != nil {
		return sdk.Unavailable(0, "%w", err) // another node may have it
	}
	rec := record{Spec: spec, Ports: map[string]int{}}
	for _, p := range spec.Ports {
		rec.Ports[p.Name] = p.Number
	}
	module := t.modulePath(spec.Artifact.Digest)
	if _, err := variablesOf(module, w.Inputs, &rec); err != nil {
		return err
	}
	return checkRequired(module, w.Inputs)
}

// Create applies the module of an instance, once. If its job was killed before terraform began, it starts again.
func (t *target) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	i, r, err := t.begin(ctx, spec)
	if err != nil {
		return sdk.Instance{}, err
	}
	if r != nil {
		if err := r.wait(ctx); err != nil {
			return sdk.Instance{}, err
		}
	}
	return t.outcome(ctx, i)
}

// begin returns the instance and its job, if one runs.
func (t *target) begin(ctx context.Context, spec sdk.InstanceSpec) (*instance, *run, error) {
	if err := statedir.CheckID(spec.ID); err != nil {
		return nil, nil, err
	}
	unlock, err := t.IDs.Lock(ctx, spec.ID)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	if statedir.IsDestroyed(t.StateDir, spec.ID) {
		return nil, nil, sdk.Conflict("instance %s was destroyed", spec.ID)
	}
	i := t.find(spec.ID)
	if i == nil {
		i, err = t.prepare(ctx, spec)
		if err != nil {
			return nil, nil, err
		}
	}
	if i.record.Spec.RevisionDigest != spec.RevisionDigest {
		return nil, nil, sdk.Conflict("instance %s exists with revision %s", spec.ID, i.record.Spec.RevisionDigest)
	}
	i.mu.Lock()
	r, over := i.run, i.applied != nil || i.began
	i.mu.Unlock()
	if r != nil || over {
		return i, r, nil
	}
	hidden, err := secretsOf(spec, i.record.Ports)
	if err == nil {
		r, err = t.start(i, false, hidden)
	}
	return i, r, err
}

// outcome returns the instance after its job. One of which nothing was created is forgotten, and its error is returned.
func (t *target) outcome(ctx context.Context, i *instance) (sdk.Instance, error) {
	i.mu.Lock()
	applied := i.applied
	i.mu.Unlock()
	if statedir.IsDestroyed(t.StateDir, i.record.Spec.ID) {
		return sdk.Instance{}, sdk.Conflict("instance %s was destroyed", i.record.Spec.ID)
	}
	if applied == nil || !applied.Nothing {
		return i.view(), nil
	}
	unlock, err := t.IDs.Lock(ctx, i.record.Spec.ID)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer unlock()
	if t.find(i.record.Spec.ID) == i { // not for a second caller
		if err := t.forget(i); err != nil {
			return sdk.Instance{}, err
		}
	}
	if applied.Refused {
		return sdk.Instance{}, sdk.InvalidConfig("inputs", "%s", applied.Error)
	}
	return sdk.Instance{}, errors.New(applied.Error)
}

// prepare writes the folder of a new instance: its record, and the module with its inputs.
func (t *target) prepare(ctx context.Context, spec sdk.InstanceSpec) (*instance, error) {
	var w workload
	if err := sdk.Decode(workloadSchema, spec.Config, &w); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	module := t.modulePath(spec.Artifact.Digest)
	if _, err := os.Stat(module); err != nil {
		return nil, sdk.NotFound("module %s has not been fetched", spec.Artifact.Digest)
	}
	rec := record{Spec: withoutSecrets(spec), Ports: map[string]int{}, Created: time.Now().UTC()}
	for _, p := range spec.Ports {
		number, err := t.portNumber(p, rec.Ports)
		if err != nil {
			return nil, err
		}
		rec.Ports[p.Name] = number
	}
	hidden, err := secretsOf(spec, rec.Ports)
	if err != nil {
		return nil, err
	}
	variables, err := variablesOf(module, w.Inputs, &rec)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(rec)
	if err != nil {
		return nil, err
	}
	rec.Fingerprint = digestOf(text)
	err = t.write(ctx, &rec, func(_, work string) error {
		if err := os.CopyFS(work, os.DirFS(module)); err != nil {
			return err
		}
		if err := hidden.declare(work); err != nil {
			return err
		}
		return durable.WriteJSON(filepath.Join(work, variablesFile), variables)
	})
	return t.find(spec.ID), err
}

// write writes the folder of an instance. fill writes the module into work, which is a folder in dir. The caller holds
// the instance's id.
func (t *target) write(ctx context.Context, rec *record, fill func(dir, work string) error) error {
	dir, err := os.MkdirTemp(filepath.Join(t.StateDir, "instances"), ".new-")
	if err != nil {
		return durable.Explain(err, t.StateDir)
	}
	defer func() { _ = os.RemoveAll(dir) }() // after the rename, it does not exist any more
	work, final := filepath.Join(dir, workDir), filepath.Join(t.StateDir, "instances", rec.Spec.ID)
	err = os.Mkdir(work, 0o700)
	if err == nil {
		err = fill(dir, work)
	}
	if err == nil {
		err = t.writeBackend(ctx, work, rec)
	}
	if err == nil {
		err = durable.WriteJSON(filepath.Join(dir, recordFile), rec)
	}
	if err == nil {
		err = durable.Rename(dir, final)
	}
	if err != nil {
		return durable.Explain(err, t.StateDir)
	}
	i, err := readInstance(final)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.instances[rec.Spec.ID] = i
	return nil
}

// aboutVariable is a variable that gets everything that instar knows of the instance, if the module declares it.
const aboutVariable = "instar"

// isReserved reports whether instar sets a variable.
func isReserved(name string) bool { return name == aboutVariable || name == secretsVariable }

// variablesOf returns the values for the module's variables.
func variablesOf(module string, inputs map[string]json.RawMessage, rec *record) (map[string]any, error) {
	declared := readModule(module)
	values := map[string]any{}
	for name, input := range inputs {
		if declared.Variables[name] == nil || isReserved(name) {
			return nil, sdk.InvalidConfig("inputs."+name, "the module has no variable %q for inputs; it has %s",
				name, known(declared))
		}
		value, err := expanded(input, rec)
		if err != nil {
			return nil, sdk.InvalidConfig("inputs."+name, "%w", err)
		}
		values[name] = value
	}
	env := map[string]string{}
	for name, text := range rec.Spec.Env {
		value, err := sdk.Expand(text, rec.Ports, rec.Spec.ID)
		if err != nil {
			return nil, sdk.InvalidConfig("env."+name, "%w", err)
		}
		env[name] = value
	}
	files, encoded := map[string]string{}, map[string][]byte{}
	for _, m := range rec.Spec.Mounts {
		if !filepath.IsLocal(m.Path) || filepath.Clean(m.Path) != m.Path || m.Path == "." {
			return nil, sdk.InvalidConfig("mounts", "path %q does not stay inside the instance", m.Path)
		}
		encoded[m.Path] = append([]byte{}, m.Data...) // nil would become null
		if utf8.Valid(m.Data) {
			files[m.Path] = string(m.Data)
		}
	}
	if declared.Variables[aboutVariable] != nil {
		values[aboutVariable] = map[string]any{
			"instance": rec.Spec.ID, "service": rec.Spec.Service, "revision": rec.Spec.Revision, "ports": rec.Ports,
			"env": env, "files": files,
			"files_base64": encoded,
			"resources": map[string]float64{
				"cpu": float64(rec.Spec.Resources.CPU) / 1000, "memory": float64(rec.Spec.Resources.Memory),
			},
		}
	} else if len(env)+len(encoded) > 0 {
		return nil, sdk.InvalidConfig("env", `the module would not get env and files: it has no variable "instar"`)
	}
	return values, nil
}

func known(m *tfconfig.Module) string {
	names := slices.Sorted(maps.Keys(m.Variables))
	names = slices.DeleteFunc(names, isReserved)
	if len(names) == 0 {
		return "none"
	}
	return fmt.Sprintf("%q", names)
}

// expanded replaces the placeholders in every text of a value.
func expanded(input json.RawMessage, rec *record) (any, error) {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(input))
	decoder.UseNumber() // a float64 would round large numbers
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}
	return expand(value, rec)
}

func expand(value any, rec *record) (any, error) {
	var err error
	switch v := value.(type) {
	case string:
		return sdk.Expand(v, rec.Ports, rec.Spec.ID)
	case []any:
		for i := range v {
			v[i], err = expand(v[i], rec)
			if err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name := range v {
			v[name], err = expand(v[name], rec)
			if err != nil {
				return nil, err
			}
		}
	}
	return value, nil
}

// The ports that the driver chooses are below those that the kernel uses for outgoing connections.
const (
	firstPort = 15000
	lastPort  = 19999
)

// portNumber returns the declared port, or one that is free on this node, in case the module starts something here.
func (t *target) portNumber(p sdk.Port, taken map[string]int) (int, error) {
	if p.Number != 0 {
		return p.Number, nil
	}
	used := slices.Collect(maps.Values(taken))
	for _, i := range t.all() { // they may not listen yet
		used = slices.AppendSeq(used, maps.Values(i.record.Ports))
	}
	for range 100 {
		number := firstPort + rand.IntN(lastPort-firstPort+1) //nolint:gosec // need not be secure
		if slices.Contains(used, number) {
			continue
		}
		if l, err := net.Listen("tcp", join("127.0.0.1", number)); err == nil {
			return number, l.Close()
		}
	}
	return 0, sdk.Unavailable(time.Second, "port %q: no port from %d to %d is free", p.Name, firstPort, lastPort)
}

func join(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
