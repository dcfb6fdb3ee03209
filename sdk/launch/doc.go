// Package launch starts a driver's process, connects to a running one, and ends it. It is the counterpart of package
// serve. core/platform/driverhost and package verify use it.
//
// A process outlives the program that has started it: it has its own session, and its standard error is a file. State
// and the private launch directory have everything that is needed to connect again.
package launch
