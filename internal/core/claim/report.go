package claim

import (
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/core/journal"
)

// NameSignals names at least one signal for people, without the values.
func NameSignals(signals []journal.Signal) string {
	const shown = 5
	var names []string
	for _, s := range signals {
		names = append(names, strconv.Quote(s.Name))
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	switch {
	case len(names) == 1:
		return "the signal " + names[0]
	case len(names) > shown:
		names = append(names[:shown], "and others")
	}
	return "the signals " + strings.Join(names, ", ")
}
