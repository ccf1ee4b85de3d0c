// Package requestlog holds the logging rules that HTTP requests and Redis commands share: when a
// request is slow, how many lines may be written, how a line names the client's token, and how a
// deletion of many keys is logged.
package requestlog
