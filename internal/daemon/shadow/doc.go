// Package shadow implements shadow mode, in which picket runs beside another cluster manager and changes nothing.
// It provides replacements for resources and fence devices that start, stop and fence nothing. It observes what
// the other cluster manager really does on the same machines, and records what picket would have done differently.
//
// A cluster's certificates determine whether it is in shadow mode; see consensus/raftnode/pki. Package node
// selects the replacements in a single place.
package shadow
