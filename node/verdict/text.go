package verdict

import (
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/shell"
)

// maxNames is the number of names above which joinNames only counts the rest.
const maxNames = 10

// joinNames returns "a", "a and b", "a, b and c" or, for long lists, "a, b, c and 20 others".
func joinNames(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d others", strings.Join(names[:maxNames-1], ", "), len(names)-maxNames+1)
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// joinSides returns the sides of a split, such as "a and b | c".
func joinSides(sides [][]string) string {
	var texts []string
	for _, side := range sides {
		texts = append(texts, joinNames(side))
	}
	return strings.Join(texts, " | ")
}

// Count returns "1 key" or "2 keys".
func Count(n int, one, many string) string { return fmt.Sprintf("%d %s", n, plural(n, one, many)) }

func plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// capitalize converts the first letter of text to upper case.
func capitalize(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// sentence makes text end with a period.
func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }

// formatTime formats a time together with its age.
func (c *cluster) formatTime(at time.Time) string {
	return fmt.Sprintf("%s (%s ago)", at.UTC().Format(time.RFC3339), Ago(c.now.Sub(at)))
}

// Ago formats a duration with at most two units, such as "4m12s" or "3d2h". Negative durations are
// "0s".
func Ago(d time.Duration) string {
	d = max(d, 0)
	const day = 24 * time.Hour
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm%ds", d/time.Minute, d%time.Minute/time.Second)
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}

// Quote returns word as one argument for a shell, in quotes unless every character is safe.
func Quote(word string) string { return shell.Quote(word) }

func curlCommand(server, path string) string { return "curl -sS -m 5 " + Quote(server+path) }

// snakesCommand returns the command line that runs a snakes subcommand against server.
func snakesCommand(command, server string) string {
	return "snakes " + command + " --server " + Quote(server)
}
