//go:build system

package redis

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// recipes is the guide for Redis clients, with the tokens and the address of a real cluster.
type recipes struct {
	t    *testing.T
	page string
}

// block returns the first code block in a language below a heading.
func (r recipes) block(heading, language string) string {
	match := regexp.MustCompile("(?s)\n### " + heading + "\n.*?```" + language + "\n(.*?)```").FindStringSubmatch(r.page)
	if match == nil {
		r.t.Fatalf("the guide has no %s block for %s", language, heading)
	}
	return match[1]
}

// application returns a function that runs a driver in testdata/recipes with the settings of the guide.
func (r recipes) application(heading, language, interpreter, name string) func(args ...string) string {
	driver, err := os.ReadFile(filepath.Join("testdata/recipes", name))
	cluster.Must(r.t, err)
	driver = regexp.MustCompile(`(?m)^(#|//) SETTINGS$`).ReplaceAllLiteral(driver, []byte(r.block(heading, language)))
	path := filepath.Join(r.t.TempDir(), name)
	cluster.Must(r.t, os.WriteFile(path, driver, 0o600))
	return func(args ...string) string {
		cmd := exec.Command(interpreter, append([]string{path}, args...)...)
		cmd.Env = append(os.Environ(), strings.Fields(r.block("Laravel", "ini"))...)
		cmd.Stderr = r.t.Output()
		output, err := cmd.Output()
		if err != nil {
			r.t.Fatalf("%s %s: %v: %s", heading, args, err, output)
		}
		return string(output)
	}
}

func TestCacheRecipesKeepSessionsAndJobs(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "/usr/bin/python3", "ruby", "php")
	args := []string{"--bind", "127.0.0.1"}
	c := cluster.New(t, cluster.Options{Nodes: 3, Secret: true, Password: true, Args: args})
	c.Start()
	n := c.Node(0)
	snakes := func(command string) string {
		output, err := n.Exec(cluster.Binary(t), strings.Fields(command)...)
		if err != nil {
			t.Fatalf("snakes %s: %v: %s", command, err, output)
		}
		return output
	}
	page, err := os.ReadFile("../../node/docs/redis.md")
	cluster.Must(t, err)
	tokens := make(map[string]string)
	for _, m := range regexp.MustCompile(`(?m)^snakes (token create (\S+) .*) >`).FindAllStringSubmatch(string(page), -1) {
		tokens[m[2]] = regexp.MustCompile(`snk_\S+`).FindString(snakes(m[1]))
	}
	r := recipes{t, strings.NewReplacer("CACHE_TOKEN", tokens["shop-cache"], "TOKEN", tokens["shop"],
		"_HOST", "_HOST", "HOST", n.Host, "9000", fmt.Sprint(n.Port)).Replace(string(page))}
	laravel := r.application("Laravel", "php", "php", "laravel.php")
	django := r.application("Django", "python", "/usr/bin/python3", "django_app.py")
	rails := r.application("Rails", "ruby", "ruby", "rails.rb")

	laravel("start")
	session := django("start")
	wantState := func(after string) {
		want := "ann 1 locked, ann"
		if got := laravel("report") + ", " + django("report", session); got != want {
			t.Errorf("after %s: got the sessions, jobs and locks %q, want %q", after, got, want)
		}
	}
	for name, run := range map[string]func(...string) string{"Laravel": laravel, "Django": django, "Rails": rails} {
		if got := run("clear"); got != "cached cleared" {
			t.Errorf("%s: got %q before and after clearing the cache", name, got)
		}
		wantState("clearing the cache of " + name)
	}

	snakes("token update shop-cache --max-size 1MiB")
	_, err = ask(n, tokens["shop-cache"], "set", "oldest", "page")
	cluster.Must(t, err)
	pages := 0
	c.Await(time.Minute, "the eviction of the oldest page", func() error {
		pages++
		_, setErr := ask(n, tokens["shop-cache"], "set", fmt.Sprint(pages), strings.Repeat("v", 50_000))
		if exists, err := ask(n, tokens["shop-cache"], "exists", "oldest"); exists != "0" {
			return fmt.Errorf("SET: %v; EXISTS: %q, %v", setErr, exists, err)
		}
		return nil
	})
	wantState("eviction")
	if status := snakes("status"); strings.Contains(status, "can be evicted") {
		t.Errorf("the tokens of the guide cause a warning: %s", status)
	}
}
