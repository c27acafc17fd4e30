package cosmos

import "iter"

// group holds the running aggregates of the rows that share a GROUP BY key. Without GROUP BY, all rows form
// one group.
type group struct {
	first  row
	totals []total
}

// groups sorts rows into groups, which it keeps in order of first appearance.
type groups struct {
	*selection
	byKey   map[string]*group
	ordered []*group
}

func newGroups(s *selection) *groups {
	g := &groups{selection: s, byKey: map[string]*group{}}
	if len(s.groupBy) == 0 {
		g.of("") // without GROUP BY, even an empty input has one group
	}
	return g
}

func (g *groups) of(key string) *group {
	if g.byKey[key] == nil {
		g.byKey[key] = &group{totals: make([]total, len(g.aggregates))}
		g.ordered = append(g.ordered, g.byKey[key])
	}
	return g.byKey[key]
}

func (g *groups) take(r row) {
	var key []byte
	for _, by := range g.groupBy {
		v := eval(by.by, r)
		if !r.work.weigh(v) {
			return
		}
		key = append(appendCanonical(key, v), 0) // NUL is a safe separator because JSON escapes it
	}
	one := g.of(string(key))
	if one.first.work == nil {
		one.first = r
	}
	for i, a := range g.aggregates {
		one.totals[i].take(eval(a.of, r))
	}
}

// rows yields the first row of each group, with the group's aggregate results attached.
func (g *groups) rows(w *work) iter.Seq[row] {
	return func(yield func(row) bool) {
		for _, one := range g.ordered {
			r := one.first
			r.work = w
			r.totals = make([]value, len(one.totals))
			for i, a := range g.aggregates {
				r.totals[i] = one.totals[i].result(a.name)
			}
			if !yield(r) {
				return
			}
		}
	}
}

// total accumulates the value of one aggregate function, such as COUNT or SUM.
type total struct {
	count      int64
	trues      int64
	sum        float64
	least      value
	most       value
	notNumbers bool
	notScalars bool
}

func (t *total) take(v value) {
	if isUndefined(v) {
		return
	}
	if t.count == 0 {
		t.least, t.most = v, v
	}
	t.count++
	switch v := v.(type) {
	case number:
		t.sum += v.f
	case bool:
		t.notNumbers = true
		if v {
			t.trues++
		}
	case []any, *object:
		t.notNumbers, t.notScalars = true, true
		return
	default:
		t.notNumbers = true
	}
	if order(v, t.least) < 0 {
		t.least = v
	}
	if order(v, t.most) > 0 {
		t.most = v
	}
}

func (t *total) result(name string) value {
	switch {
	case name == "COUNT":
		return integerOf(t.count)
	case name == "COUNTIF":
		return integerOf(t.trues)
	case t.count == 0 && name == "SUM":
		return integerOf(0)
	case t.count == 0:
		return undefined{}
	case name == "MIN" || name == "MAX":
		if t.notScalars {
			return undefined{}
		}
		if name == "MIN" {
			return t.least
		}
		return t.most
	case t.notNumbers:
		return undefined{}
	case name == "SUM":
		return numberOf(t.sum)
	}
	return numberOf(t.sum / float64(t.count))
}
