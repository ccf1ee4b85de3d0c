package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/textfile"
)

// choice is a flag whose value must be one of a fixed set of words.
type choice struct {
	value string
	words []string
}

// String implements pflag.Value. It returns the chosen word, or the default.
func (c *choice) String() string { return c.value }

// Type implements pflag.Value. It returns the placeholder shown in the help.
func (c *choice) Type() string { return strings.Join(c.words, "|") }

// Set implements pflag.Value. It accepts one of the words and nothing else.
func (c *choice) Set(text string) error {
	if !slices.Contains(c.words, text) {
		return fmt.Errorf("must be one of %s", strings.Join(c.words, ", "))
	}
	c.value = text
	return nil
}

func newLogLevelFlag(value string) choice {
	return choice{value, []string{"trace", "debug", "info", "warn", "error"}}
}

const (
	anyKeys   = "any"
	keysUsage = "plain allows only keys of ASCII letters and digits; any keeps HTTP writes from creating the " +
		"databases 0 to 15 (default: neither, and any key is allowed)"
)

const databasesUsage = "`NUMBERS` of the Redis databases to create before their first use, such as 0-15, " +
	"or 0-8,9:redeliver to also redeliver all lost pops"

// newKeysFlag returns the value of --keys. It starts empty, because the default differs from both
// choices: see setKeys.
func newKeysFlag() choice { return choice{"", []string{"plain", anyKeys}} }

// setKeys sets the key policy in cfg from --keys. variables lists the environment variables that
// were applied to flags.
func setKeys(cfg *node.Config, flags *pflag.FlagSet, variables []string) {
	flag := flags.Lookup("keys")
	isGiven := flag.Changed || slices.Contains(variables, variableOf(flag))
	cfg.AnyKeys = flag.Value.String() == anyKeys
	cfg.PlainKeys = isGiven && !cfg.AnyKeys
}

// timeToLive is a flag that holds a TTL. Zero means unset.
type timeToLive time.Duration

// String implements pflag.Value.
func (t *timeToLive) String() string {
	if *t == 0 {
		return ""
	}
	return time.Duration(*t).String()
}

// Type implements pflag.Value.
func (t *timeToLive) Type() string { return "TIME" }

// Set implements pflag.Value.
func (t *timeToLive) Set(text string) error {
	ttl, err := client.ParseTTL(text)
	*t = timeToLive(ttl)
	return err
}

// longTime is a timeToLive that is usually hours or days, so that a number without a unit deserves a
// warning.
type longTime struct {
	*timeToLive
	lacksUnit bool
}

func newLongTime(value *time.Duration) *longTime { return &longTime{timeToLive: (*timeToLive)(value)} }

// Set implements pflag.Value.
func (t *longTime) Set(text string) error {
	t.lacksUnit = strings.Trim(text, "0123456789.") == ""
	return t.timeToLive.Set(text)
}

// lockTTL is a timeToLive with the limits of a lock.
type lockTTL struct{ timeToLive }

// Set implements pflag.Value.
func (t *lockTTL) Set(text string) error {
	err := t.timeToLive.Set(text)
	if ttl := time.Duration(t.timeToLive); err != nil || ttl < client.MinLockTTL || ttl > client.MaxLockTTL {
		return errors.New("must be between 1s and 24h, such as 15s or 5m")
	}
	return nil
}

// timeOrWord is a timeToLive that also accepts the keyword word, which selects the duration means.
type timeOrWord struct {
	timeToLive
	word  string
	means time.Duration
}

// Set implements pflag.Value.
func (t *timeOrWord) Set(text string) error {
	if text == t.word {
		t.timeToLive = timeToLive(t.means)
		return nil
	}
	if err := t.timeToLive.Set(text); err != nil {
		return fmt.Errorf("%w, or %s", err, t.word)
	}
	return nil
}

// byteSize is a flag that takes a number of bytes, with or without a unit.
type byteSize int64

// String implements pflag.Value. Zero, which Set never stores, has no unit, so that pflag shows no
// default in the help.
func (s *byteSize) String() string { return textfile.FormatSize(int64(*s)) }

// Type implements pflag.Value.
func (s *byteSize) Type() string { return "SIZE" }

// Set implements pflag.Value.
func (s *byteSize) Set(text string) error {
	n, err := textfile.ParseSize(text)
	if err == nil {
		*s = byteSize(n)
	}
	return err
}

// byteLimit is a flag that takes a number of bytes as byteSize does, or 0 for no limit.
type byteLimit int64

// String implements pflag.Value.
func (l *byteLimit) String() string { return (*byteSize)(l).String() }

// Type implements pflag.Value.
func (l *byteLimit) Type() string { return "SIZE" }

// Set implements pflag.Value.
func (l *byteLimit) Set(text string) error {
	if text == "0" {
		*l = 0
		return nil
	}
	err := (*byteSize)(l).Set(text)
	if err == nil || errors.Is(err, textfile.ErrUnknownUnit) {
		return err
	}
	return errors.New("must be a size such as 1048576, 512KiB, 1MiB or 10MB, or 0 for no limit")
}

// positiveCount is a flag that takes a number of at least 1. Zero means unset.
type positiveCount int

// String implements pflag.Value.
func (c *positiveCount) String() string { return strconv.Itoa(int(*c)) }

// Type implements pflag.Value.
func (c *positiveCount) Type() string { return "NUMBER" }

// Set implements pflag.Value.
func (c *positiveCount) Set(text string) error {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return errors.New("must be a number of at least 1")
	}
	*c = positiveCount(n)
	return nil
}

// decimal is a flag that takes a decimal number: 010 is 10, where pflag alone would read octal 8.
type decimal struct{ pflag.Value }

// Set implements pflag.Value.
func (d decimal) Set(text string) error {
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		text = strings.TrimLeft(text[:len(text)-1], "0") + text[len(text)-1:]
	}
	return d.Value.Set(text)
}

// duration is a flag that takes all units of textfile.ParseDuration.
type duration struct{ pflag.Value }

// Set implements pflag.Value.
func (d duration) Set(text string) error {
	parsed, err := textfile.ParseDuration(text)
	if err != nil {
		return err
	}
	return d.Value.Set(parsed.String())
}

// replaceParsers applies decimal and duration to the flags of cmd and its subcommands.
func replaceParsers(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			switch flag.Value.Type() {
			case "int":
				flag.Value = decimal{flag.Value}
			case "duration":
				flag.Value = duration{flag.Value}
				if flag.DefValue == "0s" {
					flag.DefValue = "0" // pflag omits "0s" from the help only for its own type
				}
			}
		})
	}
	for _, sub := range cmd.Commands() {
		replaceParsers(sub)
	}
}

// describeFlagError returns a user-facing message for a flag parsing error.
func describeFlagError(err error) string {
	e, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err.Error()
	}
	flag := e.GetFlag()
	value := e.GetValue()
	return fmt.Sprintf("--%s %q %s", flag.Name, value, describeValueError(flag, value, e.Unwrap()))
}

// suggestFlag returns a hint for a flag parsing error: similar flags of cmd, or a pointer to
// --help.
func suggestFlag(cmd *cobra.Command, err error) string {
	var known, similar []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			known = append(known, flag.Name)
		}
	})
	name, _, _ := strings.Cut(typedFlag(cmd, err), "=")
	if hint, found := redisServerFlags[name]; found && !cmd.HasParent() {
		return fmt.Sprintf("--%s is a flag of redis-server. %s", name, hint)
	}
	// A transposition counts as two edits.
	for maxEdits := 0; len(similar) == 0 && maxEdits < min(3, len(name)-1); maxEdits++ {
		similar = findSimilar(name, known, maxEdits)
	}
	if len(similar) == 0 {
		return fmt.Sprintf("Run '%s --help' for usage.", cmd.CommandPath())
	}
	return fmt.Sprintf("Did you mean --%s?", strings.Join(similar, " or --"))
}

// typedFlag returns the long flag name that the user typed, even if it had a single dash and pflag
// parsed it as shorthands. It returns "" for unrelated errors.
func typedFlag(cmd *cobra.Command, err error) string {
	if e, ok := errors.AsType[*pflag.NotExistError](err); ok {
		// -server was read as -s, -e and so on
		return cmp.Or(e.GetSpecifiedShortnames(), e.GetSpecifiedName())
	}
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if name := e.GetFlag().Shorthand + e.GetValue(); cmd.Flags().Lookup(name) != nil {
			return name // -port was read as -p with the value ort
		}
	}
	return ""
}

// describeValueError explains why value is invalid for flag, as the rest of a sentence that starts
// with the flag and the value. It rewords the errors of the standard parsers. The flag types in
// this file already return suitable errors.
func describeValueError(flag *pflag.Flag, value string, err error) string {
	switch flag.Value.Type() {
	case "int":
		if _, err := strconv.ParseInt(value, 0, 0); errors.Is(err, strconv.ErrRange) {
			return "is out of range"
		}
		return "is not a number"
	case "bool":
		return "must be true or false"
	case "duration":
		if _, err := strconv.ParseUint(value, 10, 64); err == nil {
			return fmt.Sprintf("is not a duration; add a unit, such as %ss", value)
		}
		return "is not a duration such as 500ms or 10s"
	}
	return err.Error()
}

// rejectEmptyFlags rejects string flags with an empty value. Such a value usually comes from an
// unset shell variable, and must not select the default.
func rejectEmptyFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && flag.Value.Type() == "string" && flag.Value.String() == "" {
			err = usageErrorf(cmd, "--%s is empty; check for an unset shell variable", flag.Name)
		}
	})
	return err
}

// splitLists splits comma-separated lists and returns all their elements.
func splitLists(lists []string) []string {
	var parts []string
	for _, list := range lists {
		for part := range strings.SplitSeq(list, ",") {
			parts = append(parts, strings.TrimSpace(part))
		}
	}
	return parts
}

// once is a flag that must not be repeated, because the last value would silently replace the others.
type once struct {
	pflag.Value
	isSet bool
}

// Set implements pflag.Value.
func (o *once) Set(text string) error {
	if o.isSet {
		return fmt.Errorf("repeats the flag, which already has the value %q; pass it only once", o.String())
	}
	o.isSet = true
	return o.Value.Set(text)
}

// rejectRepetition applies once to the named flags of cmd.
func rejectRepetition(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		flag := cmd.Flags().Lookup(name)
		flag.Value = &once{Value: flag.Value}
	}
}

// formatGivenFlags returns the flags that the user has set, except for the omitted ones, each after a space.
func formatGivenFlags(cmd *cobra.Command, omitted ...string) (flags string) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if slices.Contains(omitted, flag.Name) {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			flags += " --" + flag.Name
			if value != flag.NoOptDefVal || value == "" {
				flags += "=" + text.Quote(value)
			}
		}
	})
	return flags
}
