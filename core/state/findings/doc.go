// Package findings compares the instances that run with a restored state, which is older than they are.
//
// Agents report the instances of their drivers, and Classify makes a finding of each. The findings of unknown instances
// outlast the recovery. core/feature/backup/recovery acts on the findings; its DESIGN.md describes their classes.
package findings
