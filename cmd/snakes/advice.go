package main

import (
	"regexp"
	"strings"

	"github.com/protocol7/snakes/node/text"
)

var (
	// changingCommand matches the start of a suggested command that changes a cluster.
	changingCommand = regexp.MustCompile(
		`\bsnakes ((db \w+|delete|forget|recover|restore|token revoke) \S+|import redis:)`)
	// userInfo matches the credentials in a URL.
	userInfo = regexp.MustCompile(`[^/,]*@`)
)

// addTarget adds the flags that select the cluster to the commands that message suggests. Without them, such a
// command would change the default server, which may belong to another cluster.
func (r *remoteCommands) addTarget(message string) string {
	if len(r.servers) == 0 || strings.Contains(message, " --server") {
		return message
	}
	flags := " --server " + text.Quote(userInfo.ReplaceAllString(strings.Join(r.servers, ","), ""))
	if r.tokenFile != "" {
		flags += " --token-file " + text.Quote(r.tokenFile)
	}
	if r.caFile != "" {
		flags += " --cacert " + text.Quote(r.caFile)
	}
	return changingCommand.ReplaceAllStringFunc(message, func(command string) string {
		if strings.Contains(command, "--help") {
			return command
		}
		return "snakes" + flags + strings.TrimPrefix(command, "snakes")
	})
}
