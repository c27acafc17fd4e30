package devtool

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// manualPages match the pages for users, which a project's README and the tools' errors cite.
var manualPages = []string{
	"README.md", "SECURITY.md", "docs/*.md", "docs/*.png", "docs/reference/*.md", "docs/orchestrator/*.md",
	"docs/internals/constraints.md", "docs/internals/emulator-faults.md",
}

// relativeLink matches a Markdown link to a file or directory. Its groups are the text, the path and any fragment.
var relativeLink = regexp.MustCompile(`\[([^\[\]]*)\]\(([^\s):#]+)(#[^\s)]*)?\)`)

// unlinkUncopied returns the text of the named page for a project's copy. A link to something that source has and
// copied lacks becomes plain text with its path. Go code such as f[T](x) stays, because source has no file x.
func unlinkUncopied(text []byte, page, source string, copied []string) []byte {
	return relativeLink.ReplaceAllFunc(text, func(link []byte) []byte {
		groups := relativeLink.FindSubmatch(link)
		target := path.Join(path.Dir(page), string(groups[2]))
		isCopied := slices.ContainsFunc(copied, func(name string) bool { return strings.HasPrefix(name+"/", target+"/") })
		if isCopied || !exists(filepath.Join(source, target)) {
			return link
		}
		return fmt.Appendf(nil, "%s (`%s%s` in oneeffect's checkout)", groups[1], target, groups[3])
	})
}
