// Package dockertest runs a real, private Docker Engine for tests. dockerd of the package docker.io gets its own data,
// socket and network namespace, so that its containers and packet filter rules do not affect the machine's own engine.
//
// The test reaches published ports at Engine.Address, over a pair of virtual interfaces, and the engine reaches servers
// of the test at Engine.Gateway. Images are built from a static busybox, without a registry. StartRegistry starts a
// real registry for tests that need one.
package dockertest
