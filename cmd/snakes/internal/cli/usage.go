package cli

import "fmt"

// UsageError reports an invalid command line or environment.
type UsageError struct {
	problem string
	hint    string
}

// NewUsageError returns a *UsageError. hint suggests a fix, and may be empty.
func NewUsageError(problem, hint string) error { return &UsageError{problem, hint} }

// UsageErrorf returns a *UsageError that refers to the help of a command, such as "snakes backup".
func UsageErrorf(command, format string, args ...any) error {
	return &UsageError{fmt.Sprintf(format, args...), fmt.Sprintf("Run '%s --help' for usage.", command)}
}

// Error returns the problem, followed by the hint on a separate line.
func (e *UsageError) Error() string {
	if e.hint == "" {
		return e.problem
	}
	return e.problem + "\n" + e.hint
}
