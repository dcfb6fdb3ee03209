// Package gitsource applies the branches of Git repositories. It has the commands and routes for sources, and their
// loop.
//
// Each source has three workers, so that a slow forge delays no rollout: one applies the branch (branch.go), one
// reports the results on the commits (report.go), and one puts plans on merge requests (plans.go). commits.go makes a
// commit a change of the engine. A source acts as a deployer, so its changes pass the same checks as those of such a
// token.
//
// core/platform/git reads the repositories and calls the forges. core/spec reads the declaration of a source.
package gitsource
