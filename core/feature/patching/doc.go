// Package patching finds known vulnerabilities in what runs, and replaces it. Three packages below it find them:
//
//   - sbom lists the packages of each artifact, on a node that runs it.
//   - machine reports the packages of a node's machine, and runs its update command.
//   - advisories imports advisories, and the leader compares them with all SBOMs.
//
// This package acts on the results, on the leader:
//
//   - commands.go starts, runs and cancels a patch. services.go and nodes.go have the steps of its two kinds.
//   - artifacts.go finds a newer artifact and submits it to the engine, so policies apply to it.
//   - derived.go makes one if the source has none, with the command that the package derive runs.
//   - updates.go announces and releases newer artifacts without a vulnerability. sources.go asks their sources.
//   - age.go replaces the instances that are older than their service allows.
//   - triage.go stores decisions about vulnerabilities, and the deadlines.
//   - loop.go continues patches, and starts the automatic ones. routes.go has the operations of the API.
//
// Lower wings have the parts that others need, too. core/decide/patch decides the next step of a patch.
// core/state/vulnerabilities says which services are vulnerable, for policies, problems and metrics.
// core/platform/scanner runs the scanner, whose source is in plugins/scanner. The engine stores the patch block of a
// service (core/deploy/change_settings.go) and refuses the artifacts that a patch has replaced
// (core/deploy/compliance).
package patching
