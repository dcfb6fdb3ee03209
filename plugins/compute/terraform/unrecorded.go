package terraform

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-exec/tfexec"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// Terraform records a resource when the provider has finished it, and sends its state to a backend at most every 20
// seconds. So after a kill, resources may exist that no state has. They are among those that the log shows as planned,
// and never as destroyed. The driver does not import them: an id of the log need not be the id of an import.

// checkedFile is created by an operator who has removed these resources.
const checkedFile = "checked"

// destroyAndAccount destroys what the state has, and fails if other resources may be left.
func (j *job) destroyAndAccount(ctx context.Context, tf *tfexec.Terraform, out *output) error {
	var applied result
	hasResult := durable.ReadJSON(filepath.Join(j.Dir, appliedFile), &applied) == nil
	if hasResult && !applied.Killed {
		return j.destroyAll(ctx, tf, out)
	}

	if hasResult {
		if err := j.recoverPlan(ctx, tf, out.log); err != nil {
			return err
		}
	}
	if err := j.destroyAll(ctx, tf, out); err != nil {
		return err
	}

	checked := filepath.Join(j.Dir, checkedFile)
	if _, err := os.Stat(checked); err == nil {
		return nil
	}
	left, _, err := j.findUnrecorded()
	if err != nil || len(left) == 0 {
		return err
	}
	return fmt.Errorf("terraform was killed before its state had these resources, so they may still exist: %s. "+
		"Remove them at their provider, and then run on this node: touch %s", strings.Join(left, ", "), checked)
}

// recoverPlan writes to the log what the state lacks, if another node has applied the module and has its log.
func (j *job) recoverPlan(ctx context.Context, tf *tfexec.Terraform, log io.Writer) error {
	if _, hasPlan, err := j.findUnrecorded(); hasPlan || err != nil {
		return err
	}
	if _, err := tf.PlanJSON(ctx, log, tfexec.Lock(false), tfexec.Refresh(false)); err == nil {
		return nil
	}

	// The destruction must go on without a plan, and must not count as complete.
	unknown := &change{Action: "create"}
	unknown.Resource.Address = "any resource of the module"
	return json.NewEncoder(log).Encode(message{Type: "planned_change", Change: unknown})
}

// findUnrecorded returns the resources that terraform has planned to create, and has not found in a state since.
func (j *job) findUnrecorded() (left []string, hasPlan bool, err error) {
	log, err := os.ReadFile(filepath.Join(j.Dir, logFile))
	if err != nil {
		return nil, false, err
	}

	names := map[string]string{} // by address
	for line := range bytes.Lines(log) {
		var m message
		if json.Unmarshal(line, &m) != nil {
			continue // the output of a program that terraform has started
		}
		switch {
		case m.Type == "apply_complete" && m.Hook.Action == "create":
			names[m.Hook.Resource.Address] = fmt.Sprintf("%s (created with the id %q)", m.Hook.Resource.Address, m.Hook.ID)
		case m.Change == nil:
		case m.Change.Action == "create":
			names[m.Change.Resource.Address] = m.Change.Resource.Address
		case m.Change.Action == "delete":
			delete(names, m.Change.Resource.Address)
		}
		hasPlan = hasPlan || m.Change != nil
	}

	delete(names, "terraform_data."+recordResource)
	delete(names, "terraform_data."+resultResource)
	return slices.Sorted(maps.Values(names)), hasPlan, nil
}
