// Package relay is a traffic driver that forwards TCP connections between the members of a cluster, so that a member
// can reach instances that listen on the loopback interface of another member. instard configures it. The driver has no
// routes of services, only one route of its own, whose config is a plan.Plan. See DESIGN.md.
package relay
