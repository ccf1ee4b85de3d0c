package token

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/textfile"
)

const (
	reader = "a-token-of-some-length"
	admin  = "another-token-of-some-length"
)

func TestATokenHasTheRoleOfItsLine(t *testing.T) {
	set, err := Parse([]byte("# for the dashboard\nread " + reader + "\n\n\tadmin   " + admin + "\r\nwrite sixteen.bytes...\n"))
	if err != nil {
		t.Fatal(err)
	}
	for shown, want := range map[string]Role{
		reader: Read, admin: Admin, "sixteen.bytes...": Write,
		"": None, reader + "x": None, reader[1:]: None, strings.ToUpper(admin): None, "read " + reader: None, " " + reader: None,
	} {
		if got := set.Lookup(shown).Role; got != want {
			t.Errorf("Role(%q) = %v, want %v", shown, got, want)
		}
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		if text := fmt.Sprintf(verb, set); strings.Contains(text, reader) || strings.Contains(text, admin) {
			t.Errorf("%s shows a token: %s", verb, text)
		}
	}
}

// Roles are words, and files of variables keep quotes, which curl then sends.
func TestCaseAndQuotesMeanNothing(t *testing.T) {
	set, err := Parse([]byte("Admin " + admin + "\nREAD \"" + reader + "\"\n"))
	if err != nil {
		t.Fatal(err)
	}
	for shown, want := range map[string]Role{
		admin: Admin, `"` + admin + `"`: Admin, "'" + reader + "'": Read, reader: Read, `"` + reader: None, `""`: None, "": None,
	} {
		if got := set.Lookup(shown).Role; got != want {
			t.Errorf("Role(%s) = %v, want %v", shown, got, want)
		}
	}
}

func TestAClientSendsTheMostPrivilegedTokenOfItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for text, want := range map[string]string{
		reader: reader, "read " + reader + "\nadmin " + admin: admin,
		"write " + admin + " db=1\n# admin commented-out-token\nread " + reader: reader, reader + "\nadmin " + admin: reader,
		"admin " + admin + "\nadmin " + reader: admin, "write " + reader + " bulk-delete=deny\nwrite " + admin: admin,
		"\n# for the dashboard\r\n" + reader + "\r\n": reader, "\uFEFF" + reader: reader,
		"The token:\n" + reader: "line 1", "# nothing": "no token", "": "no token", "zwölf-boxkämpfer-jagen": "printable",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadOne(path); got != want && (err == nil || got != "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestAFileThatMakesNoSenseIsRefusedWhole(t *testing.T) {
	for text, want := range map[string]string{
		"":                                     "no token",
		"# only a comment":                     "no token",
		reader:                                 "line 1 must be a role",
		"root " + reader:                       "line 1 must be a role",
		"nothing " + reader:                    "line 1 must be a role",
		"read " + reader + " dashboard":        "line 1 must be a role",
		"read " + reader + "\nread short":      "line 2 has a token of 5 bytes",
		"read " + strings.Repeat("x", 1025):    "1025 bytes",
		"read " + reader + "\nadmin " + reader: "line 2 has a duplicate token",
		"read " + reader + "\x01":              "printable",
	} {
		set, err := Parse([]byte(text))
		if set != nil || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), reader) {
			t.Errorf("Parse(%.60q) = %v, %v; want an error with %q and no token", text, set, err, want)
		}
	}
}

func TestAFileThatOthersCanReadIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte("admin "+admin+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if set, err := Load(path); err != nil || set.Lookup(admin).Role != Admin {
		t.Errorf("Load = %v, %v; want the token", set, err)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o044 == 0 {
		t.Skip("modes do not say which users can read a file")
	}
	if _, err := Load(path); err == nil || !strings.Contains(err.Error(), "chmod 600 "+path) {
		t.Errorf("a file that all can read: got %v, want the command that mends it", err)
	}
}

// FuzzParse reads anything as a token file, and shows anything as a token: only what a line of the
// file has is one.
func FuzzParse(f *testing.F) {
	f.Add([]byte("admin 0123456789abcdef0123456789abcdef\n# comment\n\nread fedcba9876543210fedcba9876543210\r\n"), "fedcba9876543210fedcba9876543210")
	f.Add([]byte("write short\n"), "short")
	f.Fuzz(func(t *testing.T, text []byte, shown string) {
		set, err := Parse(text)
		if err != nil {
			if shown != "" && len(shown) >= MinBytes && strings.Contains(err.Error(), shown) {
				t.Errorf("the error tells a token: %v", err)
			}
			return
		}
		text, _ = textfile.Normalize(text) // Parse has reported any error
		if role := set.Lookup(shown).Role; role != None && !bytes.Contains(text, []byte(textfile.Unquote(shown))) {
			t.Errorf("%q, which is not in the file, has role %v", shown, role)
		}
	})
}
