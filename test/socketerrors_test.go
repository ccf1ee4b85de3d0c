package test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// These constants compile on Windows, but no error matches them there.
func TestPortableCodeUsesTheSocketErrorsOfTransport(t *testing.T) {
	constant := regexp.MustCompile(`syscall\.E(CONN[A-Z]+|ADDR[A-Z]+|[A-Z]+UNREACH|PIPE|TIMEDOUT)\b`)
	exempt := regexp.MustCompile(`_(test|linux|unix|other)\.go$`)
	for _, dir := range []string{"../cmd", "../membership", "../node", "../replication"} {
		must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || exempt.MatchString(path) {
				return err
			}
			source, err := os.ReadFile(path)
			if name := constant.Find(source); name != nil {
				t.Errorf("%s uses %s instead of an error of package transport", path, name)
			}
			return err
		}))
	}
}
