// Package checkcmd implements 'snakes check'. It starts a run of package check, shows its progress, and reports the
// result. Package main parses the flags and connects to the cluster.
//
// Violations are printed even if the history cannot be saved.
package checkcmd
