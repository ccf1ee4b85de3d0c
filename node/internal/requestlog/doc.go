// Package requestlog holds the logging rules that HTTP requests and Redis commands share: when a request
// is slow, how many lines may be written, and how a line names the client's token.
package requestlog
