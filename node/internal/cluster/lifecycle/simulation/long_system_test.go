//go:build system

package simulation

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// These programs take about a minute.
func TestManyRandomPrograms(t *testing.T) { runPrograms(t, 250) }

func TestPlantedBugsAreDetected(t *testing.T) {
	for _, b := range plantedBugs {
		t.Run(b.name, func(t *testing.T) {
			path, source := b.apply(t)
			patched := filepath.Join(t.TempDir(), "patched.go")
			overlay := filepath.Join(t.TempDir(), "overlay.json")
			replace, _ := json.Marshal(map[string]map[string]string{"Replace": {path: patched}}) // cannot fail
			for name, content := range map[string][]byte{patched: []byte(source), overlay: replace} {
				if err := os.WriteFile(name, content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			wantViolation := func(test, flag string) {
				output, err := exec.Command("go", "test", "-overlay", overlay, "-failfast", "-timeout=1h", "-run", "^"+test+"$", flag).CombinedOutput()
				report := regexp.MustCompile(`seed \d+: .*(` + b.violation + `).*`).Find(output)
				if err == nil || report == nil {
					t.Errorf("%s does not report %q: %v\n%s", test, b.violation, err, output)
				}
				t.Logf("%s: %s", test, report)
			}
			if b.script != "" {
				wantViolation(b.script, "-count=3")
			}
			if b.isFoundAtRandom {
				wantViolation("TestRandomPrograms", "-programs=4000") // it stops at the first violation
			}
		})
	}
}
