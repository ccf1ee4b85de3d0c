package client

import (
	"errors"
	"strings"
	"time"
)

// ParseTime parses a time such as 2026-01-31T14:30Z, a date in UTC, or an age such as 2h, which counts back from now.
// A time of day needs a zone, because snakes shows times in UTC whereas people remember local time. If text is
// invalid, the error describes the valid values.
func ParseTime(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	normal := strings.NewReplacer("UTC", "Z", " ", "", "T", "").Replace(strings.ToUpper(text))
	for _, layout := range []string{"2006-01-0215:04:05", "2006-01-0215:04", "20060102150405"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07"} {
			if t, err := time.Parse(layout+zone, normal); err == nil {
				return t, nil
			}
		}
		if _, err := time.Parse(layout, normal); err == nil {
			return time.Time{}, errors.New("needs a time zone; append Z for UTC, or an offset such as +01:00")
		}
	}
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return t, nil
	}
	hasUnit := strings.Trim(text, "0123456789.") != ""
	if age, err := ParseTTL(strings.TrimSuffix(text, " ago")); err == nil && age > 0 && hasUnit {
		return now.Add(-age), nil
	}
	return time.Time{}, errors.New("must be a time such as 2026-01-31T14:30Z, a date in UTC, or an age such as 2h")
}
