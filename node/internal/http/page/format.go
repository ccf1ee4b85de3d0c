package page

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/textfile"
)

type integer interface{ int | int64 | uint64 }

// formatCount returns n with its digits in groups of three.
func formatCount[N integer](n N) string {
	digits := strconv.FormatUint(uint64(n), 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// formatQuantity returns n followed by a noun, in the plural unless n is 1.
func formatQuantity(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return formatCount(n) + " " + noun
}

// formatSize returns a number of bytes with a unit.
func formatSize[N integer](bytes N) string {
	value := float64(bytes)
	units := []string{"B", "kB", "MB", "GB", "TB", "PB"}
	for len(units) > 1 && value >= 999.5 {
		value = value / 1000
		units = units[1:]
	}
	if value < 9.95 && units[0] != "B" {
		return fmt.Sprintf("%.1f %s", value, units[0])
	}
	return fmt.Sprintf("%.0f %s", value, units[0])
}

// formatSizeLike formats bytes in the unit of a configured size.
func formatSizeLike(bytes int64, like string) string {
	text := textfile.FormatSizeLike(bytes, like)
	number := strings.TrimRightFunc(text, unicode.IsLetter)
	return number + " " + text[len(number):]
}

// formatRate formats a rate per second, with one decimal if it is below 10.
func formatRate(v float64) string {
	if v == 0 || v >= 10 {
		return formatCount(uint64(math.Round(v))) + "/s"
	}
	return strconv.FormatFloat(v, 'f', 1, 64) + "/s"
}

// formatAge returns the time between since and now in one unit.
func formatAge(since, now time.Time) string {
	switch d := max(0, now.Sub(since)); {
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	default:
		return formatCount(uint64(d/(24*time.Hour))) + " d"
	}
}

// formatTTL returns the time from now until ends in a form that the TTL field accepts.
func formatTTL(ends, now time.Time) string { return text.TTL(ends.Sub(now)) }

// formatMillis formats a number of milliseconds with two or three significant digits.
func formatMillis(v float64) string {
	switch size := math.Abs(v); {
	case size >= 10_000:
		return fmt.Sprintf("%.0f s", v/1000)
	case size >= 1000:
		return fmt.Sprintf("%.1f s", v/1000)
	case size >= 100:
		return fmt.Sprintf("%.0f ms", v)
	case size >= 10:
		return fmt.Sprintf("%.1f ms", v)
	}
	return fmt.Sprintf("%.2f ms", v)
}

// formatMillisBriefly is formatMillis with fewer digits.
func formatMillisBriefly(v float64) string {
	switch {
	case v < 9.95:
		return fmt.Sprintf("%.1f ms", v)
	case v < 1000:
		return fmt.Sprintf("%.0f ms", v)
	}
	return formatMillis(v)
}

// formatSignedMillis is formatMillis with a sign.
func formatSignedMillis(v float64) string {
	if v > 0 {
		return "+" + formatMillis(v)
	}
	return strings.Replace(formatMillis(v), "-", "−", 1)
}

// formatRecent returns the time of day, or the date and time if t is 12 hours or more before now.
func formatRecent(t, now time.Time) string {
	if now.Sub(t) < 12*time.Hour {
		return t.UTC().Format("15:04:05")
	}
	return t.UTC().Format("Jan 2 15:04")
}

func formatClock(t time.Time) string { return t.UTC().Format("15:04:05 UTC") }

// formatDay formats the date and the time in UTC.
func formatDay(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05") }

// shortNames returns the names of members, without their domain if they all share one.
func shortNames(members []row) (names []string) {
	domain := ""
	for i, m := range members {
		_, after, _ := strings.Cut(m.Name, ".")
		if i == 0 {
			domain = after
		}
		if after != domain || net.ParseIP(m.Name) != nil {
			domain = ""
		}
	}
	for _, m := range members {
		name := m.Name
		if domain != "" {
			name = strings.TrimSuffix(name, "."+domain)
		}
		names = append(names, name)
	}
	return names
}

// isNearlyFull reports whether at most a tenth of a disk is free.
func isNearlyFull(free, size uint64) bool { return size > 0 && 100-min(100, free*100/size) >= 90 }

// fact is a key/value pair of an event.
type fact struct{ Name, Value string }

// firstFacts and lastFacts name the facts that sortFacts puts first and last.
var (
	firstFacts = []string{"node", "state", "before", "peer"}
	lastFacts  = []string{"error", "address", "id"}
)

// sortFacts returns the facts of an event in the order that is easiest to read. It leaves out the
// id and address of a node that is named, since the table of members has them.
func sortFacts(facts map[string]string) (sorted []fact) {
	position := func(name string) int {
		if i := slices.Index(firstFacts, name); i >= 0 {
			return i - len(firstFacts)
		}
		return slices.Index(lastFacts, name) + 1
	}
	for name, value := range facts {
		if _, hasNode := facts["node"]; hasNode && (name == "id" || name == "address") {
			continue
		}
		if strings.HasSuffix(name, "id") && len(value) == 32 {
			value = value[:8] + "…" // enough to distinguish nodes
		}
		sorted = append(sorted, fact{name, value})
	}
	slices.SortFunc(sorted, func(a, b fact) int {
		return cmp.Or(cmp.Compare(position(a.Name), position(b.Name)), cmp.Compare(a.Name, b.Name))
	})
	return sorted
}
