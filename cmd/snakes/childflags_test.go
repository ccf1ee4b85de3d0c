package main

import (
	"strings"
	"testing"
)

func TestCheckChildFlags(t *testing.T) {
	for line, want := range map[string]string{ // the corrected line, if the line is an error
		"lock x make -n clean":               "snakes lock x -- make -n clean",
		"lock x ls -l":                       "snakes lock x -- ls -l",
		"lock x make --help":                 "snakes lock x -- make --help",
		"lock x make -h":                     "snakes lock x -- make -h",
		"lock x git checkout -- file":        "snakes lock x -- git checkout -- file",
		"lock x helm upgrade --timeout 15m":  "snakes lock x -- helm upgrade --timeout 15m",
		"--server a lock --ttl 5s x -n y -n": "snakes --server a lock --ttl 5s x -n -- y -n",
		"lock lock lock -n":                  "snakes lock lock -- lock -n",
		"lock x sh -c $a;b":                  "snakes lock x -- sh -c '$a;b'",
		"watch --key a apt install --yes":    "snakes watch --key a -- apt install --yes",
		"watch --database 1 --key=a ls -o":   "snakes watch --database 1 --key=a -- ls -o",
		"watch app/ make -n":                 "snakes watch app/ -- make -n",

		"lock x -- make -n clean":       "",
		"lock x -n -- make -n":          "",
		"lock x -n make clean":          "",
		"lock x --ttl 5s --list":        "",
		"lock x cat -":                  "",
		"lock x --help":                 "",
		"lock --unknown x make -n":      "", // cobra reports it
		"watch app/ --limit 1":          "",
		"watch app/ --limit 1 -- --key": "",
		"watch --key a --limit 1 cat":   "",
		"watch -- make -n":              "",
		"put a b --ttl 5s":              "",
		"help lock x make -n":           "",
	} {
		root, _ := program{getenv: func(string) string { return "" }}.newRootCommand()
		got := ""
		if _, err := checkChildFlags(root, strings.Fields(line)); err != nil {
			_, got, _ = strings.Cut(err.Error(), "\n  ")
		}
		if got != want {
			t.Errorf("%s: got the correction %q, want %q", line, got, want)
		}
	}
}
