package textfile

import (
	"errors"
	"math"
	"regexp"
	"time"
)

var (
	errNotDuration = errors.New("is not a duration such as 500ms, 30min or 7d")
	durationPart   = regexp.MustCompile(`^([0-9.]+) ?([a-zµμ]+) ?`)
)

// secondsIn has the units that time.ParseDuration lacks.
var secondsIn = map[string]int64{
	"sec": 1, "secs": 1, "second": 1, "seconds": 1,
	"min": 60, "mins": 60, "minute": 60, "minutes": 60,
	"hr": 3600, "hrs": 3600, "hour": 3600, "hours": 3600,
	"d": 86400, "day": 86400, "days": 86400,
	"w": 7 * 86400, "week": 7 * 86400, "weeks": 7 * 86400,
}

// ParseDuration is like [time.ParseDuration], but also accepts days, weeks, longer names of units and
// spaces, as in "1w", "30min" and "1 day 12h". Units are in lower case, because M could mean months.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var total time.Duration
	for {
		part := durationPart.FindStringSubmatch(text)
		if part == nil {
			return 0, errNotDuration
		}
		unit := part[2]
		factor := time.Duration(1)
		if seconds, found := secondsIn[unit]; found {
			unit = "s"
			factor = time.Duration(seconds)
		}
		d, err := time.ParseDuration(part[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/factor {
			return 0, errNotDuration
		}
		total += d * factor
		text = text[len(part[0]):]
		if text == "" {
			return total, nil
		}
	}
}
