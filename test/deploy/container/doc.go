// Package container tests deploy/container. It builds the image, inspects it, and runs it from its
// own root directory on a temporary copy of this machine. It also runs the Compose files there, with Podman.
// The build from source uses a local stand-in for the Go image, so no test needs a registry.
package container
