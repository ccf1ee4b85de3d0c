package backupcmd

import (
	"context"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// Runner runs one of the commands.
type Runner struct {
	cli.Console
	// Command is the name of the command, such as "snakes restore". Flags has the flags that the user has set, each
	// after a space. Both appear in advice.
	Command, Flags string
	// Timeout limits a request, and IdleTimeout the time without progress in a transfer. Zero means no limit.
	Timeout, IdleTimeout time.Duration
	// CAFile has the certificate authorities to trust for S3, or is empty for the system roots.
	CAFile string
	// WithClient calls f with a client for the cluster. List and Verify do not use it.
	WithClient func(ctx context.Context, f func(*client.Client) error) error
	// RequestMembers returns the members of that cluster within Timeout.
	RequestMembers func(ctx context.Context) (client.Members, error)
	// FormatTokens returns the table that 'snakes token list --stored' prints.
	FormatTokens func([]client.StoredToken) string
}
