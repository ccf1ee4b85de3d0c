package inprocess

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestNameFields(t *testing.T) {
	for message, want := range map[string]string{
		"start the node with --keys any.":             "start the node with Config.AnyKeys.",
		"--join-only requires --join":                 "Config.JoinOnly requires Config.Join",
		"invalid (see --zone)\n--atomic-db: too high": "invalid (see Config.Zone)\nConfig.AtomicDatabases: too high",
		"SNAKES_PASSWORD is too short":                "Config.Password is too short",
		"Run 'snakes token add a --token-file f', and restart with --token-file.": "Run " +
			"'snakes token add a --token-file f', and restart with Config.TokenFile.",
		`--zone "a\" --join" is invalid; see --name`: `Config.Zone "a\" --join" is invalid; see Config.Name`,
		"run: snakes recover --accept-loss":          "run: snakes recover --accept-loss",
		"the directory a--data":                      "the directory a--data",
	} {
		if got := NameFields(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFieldsMatchTheFlagsOfTheCommand(t *testing.T) {
	command, err := os.ReadFile("../../../../cmd/snakes/node.go")
	if err != nil {
		t.Fatal(err)
	}
	flags := regexp.MustCompile(`&n\.cfg\.(\w+)\)?, "([a-z-]+)"`).FindAllStringSubmatch(string(command), -1)
	if len(flags) < 30 {
		t.Fatalf("found only %d flags", len(flags))
	}
	for _, flag := range flags {
		if got := fields["--"+flag[2]]; got != flag[1] {
			t.Errorf("--%s: got field %q, want %s", flag[2], got, flag[1])
		}
	}
	config, err := os.ReadFile("../../../config.go")
	if err != nil {
		t.Fatal(err)
	}
	for flag, field := range fields {
		if !regexp.MustCompile(`\n\t(\w+, )?` + field + `\b`).Match(config) {
			t.Errorf("%s: Config has no field %s", flag, field)
		}
		if got := NameFields(flag); !strings.HasSuffix(got, "."+field) {
			t.Errorf("%s: got %q, want %s", flag, got, field)
		}
	}
}
