// Package health checks whether an instance can serve.
//
// Machine computes the verdict from the results of one check, and the time of the next probe; it is pure. Prober
// performs one probe over the network. Run combines both for all checks of an instance, and reports changes of the
// verdict.
package health
