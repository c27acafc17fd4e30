package dashboard

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// afterComma and afterSpace match the start of a further label in the search box.
var afterComma, afterSpace = regexp.MustCompile(`[\s,]+([A-Za-z]\w*=)`), regexp.MustCompile(`\s+([A-Za-z]\w*=)`)

// labelReadings returns the valid ways to read the search box's text as labels. "a=1, b=2" is usually two labels, but
// the value of a may be "1," or "1, b=2".
func labelReadings(text string) (readings [][]string) {
	split := func(next *regexp.Regexp) []string {
		return strings.Split(next.ReplaceAllString(strings.TrimSpace(text), "\n$1"), "\n")
	}
	for _, labels := range [][]string{split(afterComma), split(afterSpace), {text}} {
		for i, label := range labels {
			if name, value, ok := strings.Cut(label, "="); ok {
				labels[i] = strings.ToLower(strings.TrimSpace(name)) + "=" + strings.TrimSpace(value)
			}
		}
		if _, err := tasks.ParseLabels(labels); err == nil {
			readings = append(readings, labels)
		}
	}
	return slices.CompactFunc(readings, slices.Equal)
}

// readLabelled runs the search with the first reading that matches a task. With anySource, it goes on to the other
// sources. If nothing matches, the page has the first reading and its own source.
func (p *searchPage) readLabelled(ctx context.Context, readings [][]string, anySource bool) error {
	own := p.Source
	others := slices.DeleteFunc(slices.Clone(p.Sources), func(s *queues.Source) bool { return !anySource || s == own || s.Err != nil })
	for _, source := range slices.Insert(others, 0, own) {
		for _, labels := range readings {
			p.Source, p.Search.Values["label"] = source, labels
			if err := p.read(ctx, ""); err != nil || len(p.Tasks) > 0 || p.More {
				return err
			}
		}
	}
	p.Source, p.Search.Values["label"] = own, readings[0]
	return nil
}

// isKey reports whether a source has a task or receipt with the key. thorough adds the slower searches of dead letters
// and children's names. It ignores errors, because a list without tasks links to the key's page, which shows them.
func isKey(ctx context.Context, sources []*queues.Source, key string, thorough bool) bool {
	key = strings.TrimSpace(key)
	return slices.ContainsFunc(sources, func(source *queues.Source) bool {
		if thorough {
			result := source.Lookup(ctx, key, 0, true)
			return len(result.Records)+len(result.Letters) > 0
		}
		found, _ := source.FindKey(ctx, key)
		return len(found) > 0
	})
}
