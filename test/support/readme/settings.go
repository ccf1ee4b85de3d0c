package readme

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// codeOrRecipe matches a code block, or a link to the recipe of a client library.
var codeOrRecipe = regexp.MustCompile("(?s)```\\w+\n(.*?)```|\\((libraries\\.md#[\\w-]+)\\)")

// Settings returns the code that connects a library through Sentinel, from a section such as
// "queues.md#celery" of the manual in dir. It joins the section's code blocks and the recipes that
// the section links to, in their order, and replaces the host of a URL with the master name.
func Settings(dir, section string) (string, error) {
	page, anchor, _ := strings.Cut(section, "#")
	markdown, err := os.ReadFile(filepath.Join(dir, page))
	if err != nil {
		return "", err
	}
	heading := strings.ReplaceAll(regexp.QuoteMeta(anchor), "-", "[ -]")
	_, text, _ := strings.Cut(regexp.MustCompile(`(?is)\n##+ `+heading+`\n.*`).FindString(string(markdown)), "\n\n")
	text, _, _ = strings.Cut(text, "\n##")
	var code strings.Builder
	for _, match := range codeOrRecipe.FindAllStringSubmatch(text, -1) {
		part := match[1]
		if recipe := match[2]; recipe != "" {
			if part, err = Settings(dir, recipe); err != nil {
				return "", err
			}
		}
		code.WriteString(part)
	}
	if code.Len() == 0 {
		return "", fmt.Errorf("the manual has no code in %s", section)
	}
	return strings.ReplaceAll(code.String(), "HOST:9000", "snakes"), nil
}
