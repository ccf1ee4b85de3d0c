// Package debian tests deploy/debian and deploy/systemd. It checks the package with lintian, and
// tests the service's lifecycle under systemd on temporary copies of this machine. It also runs the
// commands from node/docs/deployment.md on those copies.
package debian
