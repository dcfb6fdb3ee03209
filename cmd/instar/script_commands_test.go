package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// code CODE instar ARGS… runs a command and checks its exit code.
func cmdCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code CODE COMMAND…")
	}
	got := "0"
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		got = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}

// shop creates a service during its second rollout.
func cmdShop(ts *testscript.TestScript, _ bool, _ []string) { fixture(ts).Shop(scriptT{ts}) }

// load [NODE REASON] adds measurements of the shop. The node does not respond.
func cmdLoad(ts *testscript.TestScript, _ bool, args []string) {
	missing := map[string]string{}
	if len(args) == 2 {
		missing[args[0]] = args[1]
	}
	fixture(ts).Measure(missing)
}

// secure also serves the API with TLS, and sets TLS and DIGEST.
func cmdSecure(ts *testscript.TestScript, _ bool, _ []string) {
	s := fixture(ts).Secure(ts.Value(testKey{}).(testing.TB))
	ts.Setenv("TLS", s.URL)
	ts.Setenv("DIGEST", string(s.Digest))
}

// fail CODE makes every operation fail with a hint. fail none ends this.
func cmdFail(ts *testscript.TestScript, _ bool, args []string) {
	if args[0] == "none" {
		fixture(ts).Ops.Fail(nil)
		return
	}
	fixture(ts).Ops.Fail(core.Errorf(core.Code(args[0]), "it is %s", args[0]).WithHint("try something else"))
}

// advance PHASE sets the phase of the rollout shop/2.
func cmdAdvance(ts *testscript.TestScript, _ bool, args []string) {
	var phase core.RolloutPhase
	ts.Check(phase.UnmarshalText([]byte(args[0])))
	fixture(ts).Put(scriptT{ts}, func(tx *state.Tx) {
		r, _ := state.Rollouts.Get(tx, "shop/2")
		r.Phase = phase
		if phase == core.RolloutFailed {
			r.Failure = &core.Failure{
				Message: "0 of 2 instances became healthy in 60s. Traffic stayed on revision 1.",
				Logs:    []string{"listen tcp :1: bind: address already in use"},
			}
		}
		state.Rollouts.Put(tx, "shop/2", r)
	})
}

// answer ACTION sets the action for shop in plans. Writes start the rollout shop/2; with answer written, they start
// none.
func cmdAnswer(ts *testscript.TestScript, _ bool, args []string) {
	if args[0] == "written" {
		fixture(ts).Ops.Answer(nil, &core.Applied{Receipt: core.Receipt{Origin: "o", Seq: 5}})
		return
	}
	plan := &core.Plan{Services: []core.ServicePlan{{
		Service: "shop", Action: core.Action(args[0]), From: 1, To: 2, Count: 2, Strategy: core.StrategyBlueGreen,
		Diff: []core.Diff{{Path: "env.BANNER", Old: `"hello"`, New: `"welcome"`}, {Path: "env.NEW", New: `"x"`}},
	}}}
	applied := &core.Applied{Receipt: core.Receipt{Origin: "o", Seq: 5}, Rollouts: []string{"shop/2"}}
	if args[0] == "none" {
		applied = &core.Applied{}
		plan.Services[0].Diff = nil
	} else {
		plan.Services[0].Creates, plan.Services[0].Replaces = 2, []string{"shop-a", "shop-b"}
	}
	fixture(ts).Ops.Answer(plan, applied)
}

// cmdEnvironment stores an environment whose newest rollout is in progress.
func cmdEnvironment(ts *testscript.TestScript, _ bool, _ []string) {
	fixture(ts).Put(scriptT{ts}, func(tx *state.Tx) {
		state.Environments.Put(tx, "market", core.Environment{
			Format: 1, Name: "market", Services: []string{"shop"}, Rollouts: 1,
		})
		r, _ := state.Rollouts.Get(tx, "shop/2")
		r.Environment = &core.EnvironmentRollout{Name: "market", Number: 1}
		state.Rollouts.Put(tx, "shop/2", r)
	})
}

// cmdCertificates adds three certificates to the cluster: one in use, one whose order has failed, and one that no route
// uses.
func cmdCertificates(ts *testscript.TestScript, _ bool, _ []string) {
	_, err := fixture(ts).State.Update(context.Background(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error {
			for _, name := range []string{"shop", "new"} {
				state.Routes.Put(tx, "tls-"+name,
					core.Route{Format: 1, Name: "tls-" + name, Service: "tls", Generation: 1, Spec: core.RouteSpec{
						Name: "tls-" + name, Driver: "proxy", Host: name + ".example", TLS: &core.TLS{ACME: "ops@example.com"},
					}})
			}
			until := time.Now().Add(90 * 24 * time.Hour)
			state.Certificates.Put(tx, "shop.example", core.HostCertificate{
				Format: 1, Host: "shop.example", Value: 1, Issuer: "R11", Until: until, Renew: until,
				Challenges: map[string]string{"a": "key-authorization"},
			})
			state.Certificates.Put(tx, "new.example", core.HostCertificate{
				Format: 1, Host: "new.example", Failure: "ca.example says: no such name", Again: until,
			})
			state.Certificates.Put(tx, "old.example", core.HostCertificate{
				Format: 1, Host: "old.example", Value: 3, Issuer: "R11", Until: time.Date(2001, 2, 3, 12, 0, 0, 0, time.UTC),
			})
			return nil
		})
	ts.Check(err)
}

// signed stores the node with its signing key, which it also writes to node.pub, and a service that was scaled.
func cmdSigned(ts *testscript.TestScript, _ bool, _ []string) {
	f := fixture(ts)
	checkpoint, err := f.Checkpoint(context.Background())
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs("node.pub"), []byte(checkpoint.Keys[0]+"\n"), 0o600))
	f.Put(scriptT{ts}, func(tx *state.Tx) {
		state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Key: checkpoint.Keys[0]})
	})
	_, err = f.State.Update(context.Background(), core.VerbServiceScale.By("local:test", ""), func(tx *state.Tx) error {
		state.Services.Put(tx, "shop", core.Service{Format: 1, Name: "shop", Count: 2})
		return nil
	})
	ts.Check(err)
}

// scaling [UNTIL] gives the shop automatic scaling, which is paused until a time.
func cmdScaling(ts *testscript.TestScript, _ bool, args []string) {
	var until time.Time
	if len(args) > 0 {
		ts.Check(until.UnmarshalText([]byte(args[0])))
	}
	fixture(ts).Scaling(scriptT{ts}, until)
}

// asked WHAT REASON checks the latest request.
func cmdAsked(ts *testscript.TestScript, _ bool, args []string) {
	calls, metas := fixture(ts).Ops.Calls()
	if last := len(calls) - 1; last < 0 || calls[last] != args[0] || metas[last].Reason != args[1] {
		ts.Fatalf("asked was %q", calls)
	}
}

// tasks gives the shop two tasks. One of them has run.
func cmdTasks(ts *testscript.TestScript, _ bool, _ []string) {
	now, status := time.Now().UTC(), 0
	_, err := fixture(ts).State.Update(context.Background(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error {
			svc, _ := state.Services.Get(tx, "shop")
			rev, _ := state.Revisions.Get(tx, core.RevisionID("shop", svc.Active))
			rev.Spec.Tasks = []core.TaskSpec{
				{
					Name: "migrate", When: core.TaskBeforeSwitch, Command: []string{"./shop", "migrate"},
					Timeout: core.Duration(time.Hour),
				},
				{Name: "nightly", Schedule: "0 3 * * *", Zone: "UTC", Overlap: core.OverlapSkip, Timeout: core.Duration(time.Hour)},
			}
			state.Revisions.Put(tx, core.RevisionID("shop", svc.Active), rev)
			state.Tasks.Put(tx, "shop/nightly", core.Task{
				Format: 1, Service: "shop", Name: "nightly", Missed: 2, LastMissed: now, WhyMissed: "no node led",
			})
			state.TaskRuns.Put(tx, "shop/migrate/r2", core.TaskRun{
				Format: 1, Service: "shop", Task: "migrate", Run: "r2", Revision: 1, Rollout: "shop/2", When: core.TaskBeforeSwitch,
				State: core.TaskSucceeded, Created: now, Ended: now, Attempts: []core.TaskAttempt{{
					Instance: "shop-task-gone", Node: "n1", Begun: now, Ended: now,
					Result: &core.TaskResult{
						State: core.TaskSucceeded, Code: &status, Message: "exited with status 0",
						Logs: []string{"Applying shop.0002", "OK"},
					},
				}},
			})
			return nil
		})
	ts.Check(err)
}

// cmdVolumes gives the shop a volume in use, and one that no revision declares any more.
func cmdVolumes(ts *testscript.TestScript, _ bool, _ []string) {
	_, err := fixture(ts).State.Update(context.Background(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error {
			rev, _ := state.Revisions.Get(tx, core.RevisionID("shop", 2))
			rev.Spec.Volumes = []core.VolumeSpec{{Name: "data", Path: "data"}}
			state.Revisions.Put(tx, core.RevisionID("shop", 2), rev)
			for _, name := range []string{"data", "old"} {
				state.Volumes.Put(tx, core.VolumeID("shop", name), core.Volume{
					Format: 1, Service: "shop", Name: name, Node: "n1", Number: 1, Created: time.Now(),
				})
			}
			return nil
		})
	ts.Check(err)
}

// cmdSaved gives the shop a snapshot of its data.
func cmdSaved(ts *testscript.TestScript, _ bool, _ []string) {
	_, err := fixture(ts).State.Update(context.Background(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error {
			state.VolumeSnapshots.Put(tx, "shop/r2", core.VolumeSnapshot{
				Format: 1, Service: "shop", Name: "r2", Node: "n1", Revision: 1, Rollout: "shop/2", State: core.VolumeSaved,
				Created: time.Now(),
				Volumes: []core.VolumeCopy{{Name: "data", Number: 1, Files: 2, Bytes: 12}},
			})
			return nil
		})
	ts.Check(err)
}

// vulnerable gives the shop an artifact with known vulnerabilities, and another service one without an
// SBOM.
func cmdVulnerable(ts *testscript.TestScript, _ bool, _ []string) {
	const digest = core.Digest("sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")
	const other = core.Digest("sha256:bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb")
	now := time.Now()
	fixture(ts).Put(scriptT{ts}, func(tx *state.Tx) {
		for name, runs := range map[string]core.Digest{"web": digest, "api": other} {
			spec := core.Spec{
				Artifact: core.Artifact{Source: "registry.example/" + name + ":1.4", Digest: runs},
				Compute:  core.Compute{Driver: "docker"},
			}
			state.Revisions.Put(tx, core.RevisionID(name, 1), core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Count: 1, Revision: 1, Active: 1, Revisions: 1})
			state.Instances.Put(tx, name+"-a", core.Instance{
				Format: 1, ID: name + "-a", Service: name, Revision: 1, Node: "n1", Desired: core.DesiredRun, Created: now,
			})
			state.InstanceStatuses.Put(tx, name+"-a", core.InstanceStatus{
				Format: 1, ID: name + "-a", Service: name, Node: "n1", Phase: core.InstanceRunning, Healthy: true,
			})
		}
		id := core.BillID("docker", digest)
		state.SBOMs.Put(tx, id, core.Bill{
			Format: 1, Driver: "docker", Digest: digest, Source: "registry.example/web:1.4", Packages: 12,
		})
		state.Advisories.Put(tx, "osv", core.AdvisorySource{
			Format: 1, Name: "osv", Contains: "osv", Digest: "sha256:1", Built: now.Add(-72 * time.Hour),
			Imported: now.Add(-time.Hour),
		})
		state.Matchings.Put(tx, core.MatchingObject, core.Matching{
			Format: 1, At: now, Advisories: map[string]core.Digest{"osv": "sha256:1"},
		})
	})
	fixture(ts).Put(scriptT{ts}, func(tx *state.Tx) { // after the SBOM is known, so that events name the artifact
		a := core.Assessment{
			Format: 1, Driver: "docker", Digest: digest, At: now.Add(-20 * 24 * time.Hour),
			Vulnerabilities: []core.Vulnerability{
				{
					ID: "CVE-2021-44228", Aliases: []string{"GHSA-jfh8-c2jp-5v3q"}, Package: "log4j-core", Version: "2.14.1",
					Type: "java-archive", Fixed: []string{"2.17.1"}, Severity: core.AdvisoryCritical, Exploited: true,
				},
				{ID: "CVE-2022-37434", Package: "zlib1g", Version: "1:1.2.13", Type: "deb", Severity: core.AdvisoryLow},
			},
			NotAffected: []core.Exclusion{{
				Vulnerability: core.Vulnerability{
					ID: "CVE-2023-4911", Package: "libc6", Version: "2.36", Type: "deb", Severity: core.AdvisoryHigh,
				},
				Justification: "vulnerable_code_not_in_execute_path", By: "registry.example",
			}},
		}
		a.Follow(nil)
		state.Assessments.Put(tx, core.BillID("docker", digest), a)
	})
}
