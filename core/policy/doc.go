// Package policy evaluates policies for a change, or for what runs. It uses no clock, network or files, so the same
// question always has the same answer. Policies are evaluated before a change is proposed, never when a committed one
// is applied.
//
//	set := policy.Compile(policies)             // once for each state of the policies; costs some 100 µs a policy
//	verdicts := set.Evaluate(&policy.Question{  // one verdict for each policy that a service breaks
//		Now: now, Nodes: nodes, Exceptions: exceptions,
//		Change:   &policy.Change{Verb: "apply", Principal: "token:ci", Role: core.AccessDeployer, Reason: reason},
//		Services: []policy.Service{{Name: "web", Declared: policy.State{Count: 3, Spec: &spec}, Previous: nil}},
//	})
//	denied := policy.Denied(verdicts)           // those that refuse the change
//
// To evaluate what runs, set Instances and leave out Change and Previous. Policies that mention `change` or `previous`,
// and freezes, are skipped then.
//
// A policy that cannot be compiled or evaluated counts as broken by every service, and its verdict has the reason in
// Failure. Check finds such mistakes when a policy is declared. core/spec reads policies from HCL (Sources.Policies),
// and admits those that come over the API (AdmitPolicy).
package policy
