// Package rollout is the planner: a pure function that decides the next step of one service. Its input is a
// snapshot of the service's objects and the time. It does no I/O and keeps nothing between calls, so after a crash
// the next Plan continues from the stored objects alone.
//
// Plan decides what the leader does next. Begin, Rollback, Abort, Scale and Delete decide what a command of an
// operator changes; View.With applies that change, so that one transaction can hold the command and the planner's
// next step. DESIGN.md describes the life of an instance, a route and a rollout.
package rollout
