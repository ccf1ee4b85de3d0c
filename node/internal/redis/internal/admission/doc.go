// Package admission charges the work and the memory of Redis connections to the limits that they share
// with HTTP requests.
package admission
