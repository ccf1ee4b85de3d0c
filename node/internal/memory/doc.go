// Package memory groups the packages that divide a node's memory and keep its key index within that
// budget.
//
// It may import the group frontend.
package memory
