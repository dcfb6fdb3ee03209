package terraform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/terraform-exec/tfexec"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/serve"
)

// jobArgument makes the driver's program run a job instead.
const jobArgument = "run-job"

// Main is the main function of the driver's program.
func Main() {
	if len(os.Args) == 2 && os.Args[1] == jobArgument {
		if err := runJob(os.Stdin); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	serve.Run(New())
}

// job is what a process of its own does for one instance. The process goes on if the driver ends.
type job struct {
	Dir     string            `json:"dir"` // of the instance
	Destroy bool              `json:"destroy"`
	Binary  string            `json:"binary"`
	Env     map[string]string `json:"env"`
	Key     string            `json:"key"` // encrypts the state; empty: the backend has it
	Plugins string            `json:"plugins"`
	Backend map[string]string `json:"backend"`
	Secrets secrets           `json:"secrets"` // only for the application
	// Alone: every other job of the instance ran on this node, and has ended. So a lock of its state is left from one
	// that was killed.
	Alone bool `json:"alone"`
}

// result is how a job has ended. It is a file, because the driver may be another process by then.
type result struct {
	Error     string            `json:"error,omitempty"`
	Refused   bool              `json:"refused,omitempty"` // nothing was applied, because of the module or its inputs
	Nothing   bool              `json:"nothing,omitempty"` // nothing was applied
	Killed    bool              `json:"killed,omitempty"`  // the state may lack resources
	Addresses map[string]string `json:"addresses,omitempty"`
	Zone      string            `json:"zone,omitempty"`
	At        time.Time         `json:"at"`
}

// The files of an instance.
const (
	recordFile     = "record.json"
	beganFile      = "began"          // terraform may have created something
	appliedFile    = "applied.json"   // the result of the application
	destroyingFile = "destroying"     // every job from now on destroys
	destroyedFile  = "destroyed.json" // the result of the last attempt to destroy
	lockFile       = "lock"           // is locked while a job runs
	logFile        = "log"
	workDir        = "work"                        // the module, with its inputs and, while terraform runs, the state
	sealedFile     = "state.age"                   // the encrypted state
	variablesFile  = "zzz-instar.auto.tfvars.json" // terraform reads it after those of the module
	planFile       = "instar.tfplan"
)

// lockDescriptor is the file descriptor of the lock that a job inherits.
const lockDescriptor = 3

// runJob reads a job, does it, and writes its result.
func runJob(in io.Reader) error {
	// Terraform is killed when the thread ends that has started it.
	runtime.LockOSThread()
	syscall.CloseOnExec(lockDescriptor) // what the module starts may run for longer than the job
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	var j job
	if err := json.NewDecoder(in).Decode(&j); err != nil {
		return fmt.Errorf("read the job: %w", err) // the driver has ended before it could write it
	}
	log, err := os.OpenFile(filepath.Join(j.Dir, logFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	do, name := j.apply, appliedFile
	if j.Destroy {
		do, name = j.destroy, destroyedFile
	}
	done, err := j.Secrets.provide(filepath.Join(j.Dir, workDir))
	r := result{Error: fmt.Sprintf("pass the secrets to terraform: %v", err), Nothing: true}
	if err == nil {
		r = do(ctx, log)
		done()
	}
	r.At = time.Now().UTC()
	return errors.Join(j.seal(), log.Close(), durable.WriteJSON(filepath.Join(j.Dir, name), r))
}

// open returns terraform in the instance's folder, initialised.
func (j *job) open(ctx context.Context, out *output) (*tfexec.Terraform, error) {
	tf, err := terraformIn(filepath.Join(j.Dir, workDir), j.Binary, j.Env, j.Plugins)
	if err != nil {
		return nil, err
	}
	if err := tf.SetWaitDelay(time.Hour); err != nil { // after an interrupt it waits for what the provider is doing
		return nil, err
	}
	done, err := usePlugins(ctx, j.Plugins)
	if err != nil {
		return nil, err
	}
	defer done()
	err = tf.InitJSON(ctx, out, tfexec.Upgrade(false))
	return tf, err
}

// apply plans and applies the module. A plan that fails has created nothing.
func (j *job) apply(ctx context.Context, log io.Writer) result {
	out := &output{log: log}
	tf, err := j.open(ctx, out)
	if err != nil {
		return nothing(out, err)
	}
	err = j.beginRemote(ctx, tf, out)
	if err == nil {
		err = j.plan(ctx, tf, out)
	}
	if err != nil {
		if left := j.removeRemote(context.WithoutCancel(ctx), tf); left != nil {
			return result{Error: errors.Join(errors.New(out.explain(err)), left).Error()} // Destroy removes the workspace
		}
		return nothing(out, err)
	}
	defer func() { _ = os.Remove(filepath.Join(j.Dir, workDir, planFile)) }() // goes with the instance in any case
	if err := j.began(); err != nil {
		return result{Error: err.Error(), Nothing: true}
	}
	out.hasStarted = false // the record is no resource of the module
	if err := tf.ApplyJSON(ctx, out, tfexec.DirOrPlan(planFile)); err != nil {
		// Terraform reports errors, also that of an interrupt, after it has stored the state.
		r := result{Error: out.explain(err), Killed: out.hasStarted && len(out.errors) == 0, At: time.Now().UTC()}
		if !r.Killed && !j.hasUnsavedState() {
			_ = j.endRemote(ctx, tf, out, r) // otherwise another node takes the failure for a kill
		}
		return r
	}
	tf.SetStdout(io.Discard) // ApplyJSON has set it to the log, which must not have sensitive outputs
	outputs, err := tf.Output(ctx)
	if err != nil {
		return result{Error: err.Error()}
	}
	r := result{At: time.Now().UTC()}
	var rec record
	if err := durable.ReadJSON(filepath.Join(j.Dir, recordFile), &rec); err != nil {
		return result{Error: err.Error()}
	}
	_ = json.Unmarshal(outputs["zone"].Value, &r.Zone) // the output is optional
	r.Addresses, err = addresses(outputs, rec.Ports)
	if err != nil {
		return result{Error: err.Error()}
	}
	if err := j.endRemote(ctx, tf, out, r); err != nil {
		return result{Error: err.Error()}
	}
	return r
}

// errProtected refuses a module whose instances would stay for ever.
var errProtected = errors.New("has prevent_destroy, but instar destroys every instance: keep the resource outside " +
	"this module, and pass its id in inputs")

// plan writes the plan of the application.
func (j *job) plan(ctx context.Context, tf *tfexec.Terraform, out *output) error {
	if _, err := tf.PlanJSON(ctx, out, tfexec.Out(planFile)); err != nil {
		return err
	}
	if address := findProtected(filepath.Join(j.Dir, workDir), out.planned); address != "" {
		return fmt.Errorf("%s %w", address, errProtected)
	}
	return nil
}

// began writes down that something may exist from now on.
func (j *job) began() error { return durable.WriteFile(filepath.Join(j.Dir, beganFile), nil, 0o600) }

// nothing is the result of a job that has created nothing.
func nothing(out *output, err error) result {
	return result{Error: out.explain(err), Nothing: true, Refused: out.isOfConfiguration() || errors.Is(err, errProtected)}
}

func (j *job) destroy(ctx context.Context, log io.Writer) result {
	out := &output{log: log}
	if err := j.unseal(); err != nil {
		return result{Error: err.Error()}
	}
	tf, err := j.open(ctx, out)
	exists := false
	if err == nil {
		exists, err = j.selectRemote(ctx, tf)
	}
	if err == nil && exists {
		err = j.destroyAndAccount(ctx, tf, out)
	}
	if err == nil {
		err = j.removeRemote(ctx, tf)
	}
	if err != nil {
		return result{Error: out.explain(err)}
	}
	return result{}
}

// leftLock finds the id of a lock in terraform's error.
var leftLock = regexp.MustCompile(`Lock Info:\s+ID:\s+(\S+)`)

// destroyAll destroys all resources.
func (j *job) destroyAll(ctx context.Context, tf *tfexec.Terraform, out *output) error {
	err := j.destroyLocked(ctx, tf, out)
	if err == nil || len(out.planned) > 0 || leftLock.MatchString(out.explain(err)) {
		return err
	}
	// The plan has failed, for example because a data source does not find an old image any more. The state has what it
	// found then.
	if tf.DestroyJSON(ctx, &output{log: out.log}, tfexec.Refresh(false)) != nil {
		return err
	}
	out.errors = nil
	return nil
}

// destroyLocked runs terraform destroy. It removes the lock of a job that was killed.
func (j *job) destroyLocked(ctx context.Context, tf *tfexec.Terraform, out *output) error {
	patience := "10m"
	if j.Alone {
		patience = "0s"
	}
	err := tf.DestroyJSON(ctx, out, tfexec.LockTimeout(patience))
	if err == nil || !j.Alone {
		return err
	}
	id := leftLock.FindStringSubmatch(out.explain(err))
	if id == nil {
		return err
	}
	if err := tf.ForceUnlock(ctx, id[1]); err != nil {
		return err
	}
	out.errors = nil
	return tf.DestroyJSON(ctx, out)
}

// terraformIn returns terraform with a working directory.
func terraformIn(dir, binary string, env map[string]string, plugins string) (*tfexec.Terraform, error) {
	tf, err := tfexec.NewTerraform(dir, binary)
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		all[name] = value
	}
	all = tfexec.CleanEnv(all)
	all["CHECKPOINT_DISABLE"] = "1" // or Terraform asks HashiCorp for newer versions, and waits for the answer
	maps.Copy(all, env)
	all["TF_PLUGIN_CACHE_DIR"] = plugins
	err = tf.SetEnv(all)
	return tf, err
}

// checkEnv refuses variables that terraform would not get.
func checkEnv(env map[string]string) error {
	if names := tfexec.ProhibitedEnv(env); len(names) > 0 {
		return sdk.InvalidConfig("env", "%s cannot be set here; a service sets variables of the module with inputs", names[0])
	}
	return nil
}

// addresses reads the address of each port from the outputs: "addresses" has them by port, or "address" has the host of
// all.
func addresses(outputs map[string]tfexec.OutputMeta, ports map[string]int) (map[string]string, error) {
	found := map[string]string{}
	if all, ok := outputs["addresses"]; ok {
		if err := json.Unmarshal(all.Value, &found); err != nil {
			return nil, fmt.Errorf(`output "addresses" is not a map of port names to host:port: %w`, err)
		}
	}
	var host string
	if one, ok := outputs["address"]; ok {
		if err := json.Unmarshal(one.Value, &host); err != nil {
			return nil, fmt.Errorf(`output "address" is not a text: %w`, err)
		}
	}
	out := map[string]string{}
	for name, number := range ports {
		address := found[name]
		if address == "" && host != "" {
			address = join(host, number)
		}
		if address == "" {
			return nil, fmt.Errorf(`the module has no address for port %q: it needs the output "address" with a `+
				`host, or "addresses" with { %s = "host:port" }`, name, name)
		}
		if err := sdk.CheckAddress(address); err != nil {
			return nil, fmt.Errorf("port %q: %q is not host:port: %w", name, address, err)
		}
		out[name] = address
	}
	return out, nil
}
