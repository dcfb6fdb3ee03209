// Package daemon assembles one node: store, typed view, driver host, leader, agent and API, in a struct that tests
// start like main does. parts in daemon.go lists the components in the order of their start. They stop in the reverse
// order.
//
// Drivers and instances continue after the end of a daemon, also after a crash. The next one in the same data directory
// finds them. Teardown ends them.
package daemon
