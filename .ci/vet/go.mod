module github.com/protocol7/snakes/ci/vet

go 1.26.0

toolchain go1.26.8

require golang.org/x/tools v0.51.0

require (
	golang.org/x/mod v0.41.0 // indirect
	golang.org/x/sync v0.23.0 // indirect
)
