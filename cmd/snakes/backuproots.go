package main

// The container image has no CA certificates, which HTTPS to S3 needs. The roots in this package
// apply only if the system has none.
import _ "golang.org/x/crypto/x509roots/fallback"
