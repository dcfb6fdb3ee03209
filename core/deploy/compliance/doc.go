// Package compliance evaluates policies (core/policy) with the data of the store. It reads which policies and
// exceptions are in force and what policies see of a service. It also makes a transaction fail if the policies have
// changed between the evaluation and the commit.
//
// core/deploy evaluates a change before it is made, and core/feature/policies evaluates what runs.
package compliance
