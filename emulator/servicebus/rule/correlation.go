package rule

// Correlation is a filter that matches messages having all the given property values.
type Correlation struct {
	System map[string]string // keyed by canonical property name, such as "MessageId"
	User   map[string]any
}

// Match reports whether m has every property of the filter with an equal value.
func (f Correlation) Match(m Message) (bool, error) {
	for name, want := range f.System {
		got, ok := m.System(name)
		if !ok || !equal(got, want) {
			return false, nil
		}
	}
	for name, want := range f.User {
		got, ok := m.User(name)
		if !ok || missing(got) || !equal(got, want) {
			return false, nil
		}
	}
	return true, nil
}
