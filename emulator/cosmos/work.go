package cosmos

import (
	"slices"
	"time"
)

// work is the remaining budget for evaluating one page of a query. It keeps an expensive query from
// exhausting CPU or memory. Once it is spent, every expression evaluates to undefined and the request gets a
// 400.
type work struct {
	steps int
	rows  int  // rows that FROM and JOIN may still produce
	large bool // a single result was larger than a page
	now   time.Time
}

const (
	maxSteps = 1 << 24 // evaluation steps that one page of a query may use, plus an allowance per examined item
	maxRows  = 1 << 20 // initial row budget; work.item adds to it
)

func newWork(now time.Time) *work { return &work{steps: maxSteps, rows: maxRows, now: now} }

// item increases the query's budget of steps and rows. It is called for each examined item, so that scanning
// a large container does not exhaust the budget.
func (w *work) item(query *selection) {
	w.steps += 1024 + 4*query.size
	w.rows++
}

func (w *work) spend(steps int) bool {
	w.steps -= steps
	return w.steps >= 0
}

// spendText deducts the cost of reading or building a string of the given length from the query's budget of
// evaluation steps. It reports whether the budget was enough.
func (w *work) spendText(bytes int) bool { return w.spend(bytes / 16) }

// weigh deducts the cost of traversing v from the evaluation steps that this page of the query may still use. It
// reports whether the page is still within that limit.
func (w *work) weigh(v value) bool {
	switch v := v.(type) {
	case string:
		return w.spendText(len(v))
	case []any:
		if !w.spend(len(v)) {
			return false
		}
		for _, e := range v {
			if !w.weigh(e) {
				return false
			}
		}
	case *object:
		if !w.spend(len(v.members)) {
			return false
		}
		for _, m := range v.members {
			if !w.weigh(m.value) {
				return false
			}
		}
	}
	return w.steps >= 0
}

// fits reports whether v fits in one page of query results. It estimates the size of v as JSON, and the estimate may be
// too low, but never too high.
func (w *work) fits(v value) bool {
	left := maxPage
	var fits func(v value) bool
	fits = func(v value) bool {
		left--
		switch v := v.(type) {
		case string:
			left -= len(v)
		case []any:
			return !slices.ContainsFunc(v, func(e any) bool { return !fits(e) })
		case *object:
			for _, m := range v.members {
				if left -= len(m.name); !fits(m.value) {
					return false
				}
			}
		}
		return left >= 0
	}
	w.large = w.large || !fits(v)
	return !w.large
}

func (w *work) spent() *failure {
	switch {
	case w.large:
		return badRequest("A result of the query is larger than a page of %d bytes.", maxPage)
	case w.rows < 0:
		return badRequest("The JOINs of the query exceed this emulator's limit of %d rows.", maxRows)
	case w.steps < 0:
		return badRequest("The query exceeds this emulator's limit of %d steps per page, excluding the allowance for each item.", maxSteps)
	}
	return nil
}

// text encodes a query result as JSON. It returns false if the page has used up its limit of evaluation steps, or
// the result is larger than a page.
func (w *work) text(v value) ([]byte, bool) {
	if !w.weigh(v) || !w.fits(v) {
		return nil, false
	}
	return appendValue(nil, v), true
}
