package container

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func readSource(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestBothDockerfilesHaveTheSameLastStage(t *testing.T) {
	lastStage := func(name string) string {
		text := regexp.MustCompile(`(?m)^#.*\n`).ReplaceAllString(readSource(t, "deploy/container/"+name), "")
		return text[strings.LastIndex(text, "\nFROM "):]
	}
	if got, want := lastStage("Dockerfile.source"), lastStage("Dockerfile"); got != want {
		t.Errorf("Dockerfile.source has:%s\nDockerfile has:%s", got, want)
	}
}

// goImage returns the name of the official image for the Go version in go.mod.
func goImage(t *testing.T) string {
	return "docker.io/library/golang:" + regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(readSource(t, "go.mod"))[1]
}

func TestTheBuildFromSourceUsesTheGoVersionOfTheModule(t *testing.T) {
	if !strings.Contains(readSource(t, "deploy/container/Dockerfile.source"), "FROM "+goImage(t)+" ") {
		t.Errorf("Dockerfile.source does not use %s", goImage(t))
	}
}
