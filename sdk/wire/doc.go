// Package wire implements the driver contracts of package sdk over gRPC.
//
// Each kind of driver has one file: a client that implements the contract with the generated gRPC client, a server that
// calls the contract, and conversions between the types of sdk and of the protocol. compute_optional.go has the
// optional interfaces of compute drivers. Callbacks are server streams, and typed errors are sent as status details
// (error.go). plugin.go connects both sides with go-plugin, and identity.go has the key pairs of a launch.
//
// A driver does not need this package: it calls serve.Run.
package wire
