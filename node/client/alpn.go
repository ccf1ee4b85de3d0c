package client

// HealthProtocol is the ALPN protocol that a health check offers in addition to "http/1.1". An overloaded node admits
// such a TLS connection ahead of others.
const HealthProtocol = "snakes-health"
