package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/textfile"
)

const variablePrefix = "SNAKES_"

// variableOf returns the name of the environment variable that sets flag.
func variableOf(flag *pflag.Flag) string {
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(flag.Name, "-", "_"))
}

// setting returns an environment variable without surrounding quotes, which container runtimes copy
// verbatim from env files. The quotes are kept if the value names an existing file.
func (p program) setting(name string) string {
	value := p.getenv(name)
	if _, err := os.Lstat(value); err == nil {
		return value
	}
	return textfile.Unquote(strings.TrimSpace(value))
}

// password returns SNAKES_PASSWORD. It has no flag, because other users can see command lines.
func (p program) password() string { return p.setting("SNAKES_PASSWORD") }

// setFlagsFromEnvironment sets each flag that is not on the command line from its environment
// variable, and returns the names of the variables used. It skips a variable if ignore returns
// true.
func (p program) setFlagsFromEnvironment(flags *pflag.FlagSet, ignore func(name, value string) bool) ([]string, error) {
	var used []string
	var errs []error
	flags.VisitAll(func(flag *pflag.Flag) {
		name := variableOf(flag)
		value := p.setting(name)
		if flag.Changed || value == "" || ignore(name, value) {
			return
		}
		used = append(used, name)
		if err := flag.Value.Set(value); err != nil {
			errs = append(errs,
				fmt.Errorf("%s=%q in the environment %s", name, value, describeValueError(flag, value, err)))
		}
	})
	if err := errors.Join(errs...); err != nil {
		return nil, cli.NewUsageError(err.Error(),
			"Correct or unset the variable, or override it with a command-line flag.")
	}
	return used, nil
}

// kubernetesVariables matches the service discovery variables that Kubernetes sets in containers.
var kubernetesVariables = regexp.MustCompile(`(^|_)(SERVICE_HOST|SERVICE_PORT|PORT(_[0-9]+_[A-Z]+)?)(_|$)`)

// warnOfMisspeltVariables warns about each unknown variable whose name resembles a known one. A
// misspelt SNAKES_TOKEN_FILE would leave a node open to all clients.
func (p program) warnOfMisspeltVariables(out io.Writer, flags *pflag.FlagSet) {
	known := []string{"SERVER", "TOKEN", "PASSWORD", "CACERT"}
	flags.VisitAll(func(flag *pflag.Flag) {
		known = append(known, strings.TrimPrefix(variableOf(flag), variablePrefix))
	})
	for _, setting := range p.environ {
		variable, value, _ := strings.Cut(setting, "=")
		name, ours := strings.CutPrefix(variable, variablePrefix)
		if !ours || value == "" || slices.Contains(known, name) || kubernetesVariables.MatchString(name) {
			continue
		}
		maxEdits := 1
		if len(name) > 4 {
			maxEdits = 2
		}
		similar := findSimilar(name, known, maxEdits)
		for _, other := range known {
			// These conditions match SNAKES_DATA_DIR and SNAKES_JION, for example.
			if strings.HasPrefix(name, other+"_") || sortLetters(name) == sortLetters(other) {
				similar = append(similar, other)
			}
		}
		if len(similar) > 0 {
			slices.Sort(similar)
			names := strings.Join(slices.Compact(similar), " or "+variablePrefix)
			fmt.Fprintf(out, "snakes: unknown environment variable %s is ignored. Did you mean %s%s?\n",
				variable, variablePrefix, names)
		}
	}
}

func sortLetters(word string) string {
	letters := []byte(word)
	slices.Sort(letters)
	return string(letters)
}

// findSimilar returns the words in known that start with name or are within maxEdits of it.
func findSimilar(name string, known []string, maxEdits int) []string {
	speller := &cobra.Command{SuggestionsMinimumDistance: maxEdits}
	for _, word := range known {
		speller.AddCommand(&cobra.Command{Use: word, Run: func(*cobra.Command, []string) {}})
	}
	return speller.SuggestionsFor(name)
}
