// Package formation decides whether a node joins a cluster, bootstraps one or waits.
//
// [Decide] uses no locks, clocks or I/O. Package membership collects the [Facts] and executes the
// [Decision]. Facts with evidence of a cluster never yield [Bootstrap].
package formation
