// Package scaling is the leader's loop for automatic scaling. At every tick it reads the measurements of all nodes,
// lets core/scale decide for each service, and applies decisions that change the count. Between ticks it only adds
// instances, and requests that wait for the first instance get one at once.
//
// It keeps the samples of earlier ticks in memory. A new leader reads the same ones from the nodes, so it decides as
// the old one would have. Any node can explain a decision, from the same measurements.
package scaling
