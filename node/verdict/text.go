package verdict

import (
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/text"
)

// maxNames is the number of names above which joinNames only counts the rest.
const maxNames = 10

// joinNames returns "a", "a and b", "a, b and c" or, for long lists, "a, b, c and 20 others".
func joinNames(names []string) string {
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d others", strings.Join(names[:maxNames-1], ", "), len(names)-maxNames+1)
	}
	return text.Enumerate(names, "and")
}

// joinSides returns the sides of a split, such as "a and b | c".
func joinSides(sides [][]string) string {
	var texts []string
	for _, side := range sides {
		texts = append(texts, joinNames(side))
	}
	return strings.Join(texts, " | ")
}

// capitalize converts the first letter of text to upper case.
func capitalize(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// sentence makes text end with a period.
func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }

// formatTime formats a time together with its age.
func (c *cluster) formatTime(at time.Time) string {
	return fmt.Sprintf("%s (%s ago)", at.UTC().Format(time.RFC3339), text.Ago(c.now.Sub(at)))
}

func curlCommand(server, path string) string { return "curl -sS -m 5 " + text.Quote(server+path) }

// snakesCommand returns the command line that runs a snakes subcommand against server.
func snakesCommand(command, server string) string {
	return "snakes " + command + " --server " + text.Quote(server)
}

// quoteCommand returns a command for use within a sentence. It names a server, because the reader's default server
// may belong to another cluster.
func (c *cluster) quoteCommand(format string, args ...any) string {
	return "'" + snakesCommand(fmt.Sprintf(format, args...), c.bestNode().url()) + "'"
}
