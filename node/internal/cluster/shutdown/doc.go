// Package shutdown runs the steps of a node's shutdown within their deadlines. Package node defines the steps.
//
// A step that misses its deadline is abandoned, so its goroutine may outlive the shutdown.
package shutdown
