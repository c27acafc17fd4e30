package cli

import (
	"maps"
	"slices"
	"strings"

	"oneeffect/internal/tasks"
)

// labelsFlag collects the values of --label.
type labelsFlag map[string]string

func (f *labelsFlag) Set(pair string) (err error) {
	*f, err = tasks.ParseLabels(append(f.pairs(), pair))
	return err
}

func (f *labelsFlag) String() string { return strings.Join(f.pairs(), " ") }

func (*labelsFlag) Type() string { return "name=value" }

func (f *labelsFlag) pairs() (pairs []string) {
	for _, name := range slices.Sorted(maps.Keys(*f)) {
		pairs = append(pairs, name+"="+(*f)[name])
	}
	return pairs
}
