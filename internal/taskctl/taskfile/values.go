package taskfile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

var (
	// likeData matches a number, a date, an email address or a URL.
	likeData = regexp.MustCompile(`^[-+]?\d[\d.,:/ TZ+-]*$|^\S+@\S+\.\w+$|^https?://\S+$`)
	// numberedName matches a column name such as address2 or sha256.
	numberedName = regexp.MustCompile(`^[\pL_]+\d{1,3}$`)
	digits       = regexp.MustCompile(`\d+`)
)

func hasDigit(text string) bool { return strings.ContainsAny(text, "0123456789") }

// isCode reports whether text looks like an identifier, such as ORD-1 or a UUID.
func isCode(text string) bool {
	return hasDigit(text) && !strings.Contains(text, " ") && strings.ContainsFunc(text, unicode.IsLetter) && !numberedName.MatchString(text)
}

// resembles reports whether text and all values look like identifiers of one kind. Either they differ only
// in their numbers, as "A-7" and "A-12" do, or they mix letters and digits and have the same length.
func resembles(text string, values []string) bool {
	if !hasDigit(text) {
		return false
	}
	pattern, code := digits.ReplaceAllString(text, "0"), isCode(text)
	return all(values, func(v string) bool {
		return digits.ReplaceAllString(v, "0") == pattern || code && isCode(v) && len(v) == len(text)
	})
}

// all reports whether there are values, and each satisfies f.
func all[T any](values []T, f func(T) bool) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(v T) bool { return !f(v) })
}

// column returns the non-empty values in column i.
func column(rows []record, i int) (values []string) {
	for _, r := range rows {
		if i < len(r.values) && strings.TrimSpace(r.values[i]) != "" {
			values = append(values, strings.TrimSpace(r.values[i]))
		}
	}
	return values
}

// amount reads a number as a spreadsheet shows it, such as 1,234.50 or 1.234,50 €. It serves
// only to recognise totals: a payload keeps the text.
func amount(text string) (float64, bool) {
	text = strings.TrimFunc(text, func(r rune) bool { return unicode.Is(unicode.Sc, r) || unicode.IsSpace(r) })
	if !hasDigit(text) || strings.ContainsFunc(text, unicode.IsLetter) {
		return 0, false
	}
	fraction := ""
	if i := strings.LastIndexAny(text, ".,"); i >= 0 && len(text)-i-1 != 3 {
		text, fraction = text[:i], text[i+1:]
	}
	n, err := strconv.ParseFloat(groupMarks.Replace(text)+"."+fraction, 64)
	return n, err == nil
}

var groupMarks = strings.NewReplacer(",", "", ".", "", "'", "", " ", "", "\u00a0", "", "\u202f", "")

func isAmount(text string) bool {
	_, ok := amount(text)
	return ok
}
