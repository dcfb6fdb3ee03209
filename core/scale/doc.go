// Package scale decides how many instances a service needs. Decide is a pure function of the declaration, the
// measurements and the time, and its result explains itself. The input has all measurements within the windows, so
// every leader comes to the same decision. DESIGN.md describes the order of the limits.
package scale
