// Package acme obtains the certificates of routes from a certificate authority by ACME, and renews them before they
// expire.
//
//   - loop.go decides which hosts need a certificate. order.go, account.go and authority.go talk to the authority.
//   - challenge.go publishes the answers to challenges as routes, which the traffic nodes serve.
//   - commands.go and routes.go let operators list certificates, and renew one at once.
//
// The agents read new certificates from the state: a renewal needs neither a rollout nor a new generation of the route.
// core/deploy/admission/drivers.go refuses a route whose driver cannot use them.
package acme
