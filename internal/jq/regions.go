package jq

import "slices"

// region counts the memory that was allocated since an evaluation entered a loop or a generator.
//
// jq backtracks: when a generator such as .[] moves on, everything that was computed from its
// previous output is garbage, unless an array, an assignment or a reduce has stored it. So
// the meter has a stack of regions, and charges the top region. A generator that moves on drops the regions
// above its own. An array, assignment or reduce first moves the charge for a stored value to its own region.
//
// A fork is a point to which gojq can backtrack. At every fork, the rewritten query opens a region or
// calls meter.fork. If a round of a loop or a call leaves no fork, its intermediate values are garbage too.
type region struct {
	values  int // bytes that an output may refer to
	scratch int // other bytes, such as stack frames
	loop    *loop

	roundOf int32 // identifies the loop that last ended a round in this region; meter.fork resets it to 0
	depth   uint8 // how many rounds and recursive calls are on gojq's stack, counted up to cutDepth
	forked  bool  // gojq may backtrack to a point within this region
	kind    regionKind
	inPath  bool // the region belongs to a loop within a path expression
}

// regionKind lets the meter find a region without its index. A jq variable for
// the index would enlarge every stack frame of a deep recursion.
type regionKind uint8

const (
	callRegion regionKind = iota + 1 // a call of a recursive function
	cutRegion                        // the small fork that cutTemplate leaves
)

// loop has the fields of a region that only loops and assignments need.
type loop struct {
	source  int     // the bytes of region.values that are not the loop's state
	scratch int     // the bytes of region.scratch that stay in use between rounds
	size    int     // the size of the state when carry last measured it
	measure int     // the size of the state at which carry looks for garbage again
	path    []Value // the path that an assignment updated last
}

// Approximate bytes of the meter's and gojq's own records.
const (
	regionBytes   = 40
	forkBytes     = 100
	callBytes     = 52 // a stack frame without its variables
	variableBytes = 26
	frameBytes    = 256 // an allowance for the stack frames that one fork keeps
)

// loopSlack is the number of bytes by which a loop's charge must grow before carry looks for garbage.
const loopSlack = 32 << 10

func (m *meter) top() int { return len(m.regions) - 1 }

// add charges a region. Negative amounts release memory.
func (m *meter) add(r, values, scratch int) {
	if values > 0 && m.regions[r].values == 0 {
		if i, found := slices.BinarySearch(m.holders, r); !found {
			m.holders = slices.Insert(m.holders, i, r)
		}
	}
	m.regions[r].values += values
	m.regions[r].scratch += scratch
	m.used += values + scratch
}

// holdersFrom splits m.holders into the regions below r and the others.
func (m *meter) holdersFrom(r int) (below, others []int) {
	i := len(m.holders)
	for i > 0 && m.holders[i-1] >= r {
		i--
	}
	return m.holders[:i], m.holders[i:]
}

// open starts a region, charges it scratch bytes, and returns its index.
func (m *meter) open(scratch int) int {
	m.regions = append(m.regions, region{depth: m.regions[m.top()].depth})
	m.add(m.top(), 0, scratch)
	return m.top()
}

// loop returns the loop fields of r. What r was charged before the first call is never released by a round.
func (m *meter) loop(r int) *loop {
	region := &m.regions[r]
	if region.loop == nil {
		region.loop = &loop{source: region.values, scratch: region.scratch, measure: loopSlack}
	}
	return region.loop
}

// keepFrame charges for a round or a recursive call that stays on gojq's stack.
func (m *meter) keepFrame(bytes int) {
	top := &m.regions[m.top()]
	top.depth = min(top.depth+1, cutDepth)
	m.add(m.top(), 0, bytes)
}

// fork records that gojq may backtrack to this point, as it does for try. Until then, gojq keeps
// the current values and stack frames in memory.
func (m *meter) fork() {
	top := &m.regions[m.top()]
	top.forked, top.roundOf = true, 0
	m.add(m.top(), 0, frameBytes)
}

// mayBacktrack reports whether gojq may return to a point after the start of r.
func (m *meter) mayBacktrack(r int) bool { return r != m.top() || m.regions[r].forked }

// drop releases r and the regions above it.
func (m *meter) drop(r int) {
	for _, dropped := range m.regions[r:] {
		m.used -= dropped.values + dropped.scratch
	}
	m.regions = m.regions[:r]
	m.holders, _ = m.holdersFrom(r)
	m.dropRoots(r)
	if m.older.region >= r {
		m.older = olderValues{}
	}
	if m.trial.region >= r {
		m.trial = trial{}
	}
}

// merge drops r, and charges the region below it for the bytes of values that stay in use.
func (m *meter) merge(r, values int) {
	m.drop(r)
	m.add(r-1, values, 0)
}

// rewind releases what was computed from the previous output of r's generator.
func (m *meter) rewind(r int) {
	m.drop(r + 1)
	m.open(regionBytes + forkBytes)
}

// close ends a loop that has no further output. The values that it stored stay charged.
func (m *meter) close(r int) { m.merge(r, m.regions[r].values+arrayBytes) }

// leave handles an output v of the expression that opened r. If gojq cannot backtrack into that
// expression, leave ends r. It returns v or a copy.
func (m *meter) leave(r int, v Value) Value {
	if m.mayBacktrack(r) {
		return v
	}
	size := m.regions[r].values
	// compact may copy v, and a path expression cannot continue from a copy of an array or object.
	if kind := TypeOf(v); kind != "array" && kind != "object" {
		v, size = m.compact(v, size, nil)
	}
	m.merge(r, size)
	return v
}

// enterCall opens the region of a recursive call whose stack frame has the given size.
func (m *meter) enterCall(frame int) {
	r := m.open(regionBytes)
	m.regions[r].kind = callRegion
	m.keepFrame(frame)
}

// leaveCall is leave for the region of the latest recursive call.
func (m *meter) leaveCall(v Value) Value {
	if m.regions[m.top()].kind != callRegion {
		return v
	}
	return m.leave(m.top(), v)
}

// round ends a round of the recursive loop that opened region r, and returns the next state.
// If the round left a fork, gojq keeps the round's values and its stack frame of the given size.
// Otherwise everything since the latest fork is garbage, except for the state v.
func (m *meter) round(r, frame int, v Value) Value {
	top := &m.regions[m.top()]
	if m.mayBacktrack(r) && int(top.roundOf) != r {
		if top.kind != cutRegion || top.forked {
			frame += frameBytes - callBytes // the frames of the step
		}
		top.roundOf, top.loop = int32(r), nil
		m.keepFrame(frame)
		return v
	}
	m.add(m.top(), 0, m.loop(m.top()).scratch-top.scratch)
	if m.regions[r].inPath { // carry may copy v, and a path cannot continue from a copy
		return v
	}
	return m.carry(m.top(), v)
}

// tested ends the condition of a select, which opened r. No output refers to the values that the
// condition computed. They are released, or charged as scratch if gojq may backtrack into the condition.
func (m *meter) tested(r int) {
	if !m.mayBacktrack(r) {
		m.drop(r)
	}
	below, others := m.holdersFrom(r)
	for _, i := range others {
		m.add(i, -m.regions[i].values, m.regions[i].values)
	}
	m.holders = below
}

// adopt moves the charge for values from the regions above r to r.
func (m *meter) adopt(r int) {
	below, above := m.holdersFrom(r + 1)
	moved := 0
	for _, i := range above {
		moved += m.regions[i].values
		m.add(i, -m.regions[i].values, 0)
		if loop := m.regions[i].loop; loop != nil {
			loop.source = 0
		}
	}
	m.holders = below
	m.add(r, moved, 0)
}

// collect charges r for adding v to an array, and returns the value to add.
func (m *meter) collect(r int, v Value) Value {
	switch v.(type) {
	case int, float64: // no region may have been charged for a number, as with range
		m.add(r, slotBytes+ownSize(v), 0)
		return v
	}
	m.add(r, slotBytes*9/8, 0) // append reserves extra capacity
	return m.keep(r, v)
}

// keep charges r for v, which was computed in the regions above r. It returns v or a copy.
func (m *meter) keep(r int, v Value) Value {
	const mostHolders = 64 // adding up more regions for each output would take quadratic time
	_, above := m.holdersFrom(r + 1)
	computed := 0
	for _, i := range above {
		computed += m.regions[i].values
	}
	if len(above) <= mostHolders {
		if compacted, size := m.compact(v, computed, m.olderThan(r, m.regions[r].values)); size < computed {
			m.add(r, size, 0)
			return compacted
		}
	}
	m.adopt(r)
	return v
}

// carry charges r for the next state of a loop, and returns the value to store. Measuring a state is
// slow, so carry lets the charges for earlier states accumulate before it releases them.
func (m *meter) carry(r int, v Value) Value {
	loop := m.loop(r)
	_, above := m.holdersFrom(r + 1)
	for _, i := range above {
		if m.regions[i].depth > m.regions[r].depth { // a recursive generator still uses these values
			m.add(i, 0, m.regions[i].values)
		}
	}
	m.adopt(r)
	m.dropRoots(r)
	if charged := m.regions[r].values - loop.source; charged > loop.measure {
		older := m.olderThan(r, loop.size)
		v, loop.size = m.compact(v, charged, older)
		m.add(r, loop.size-charged, 0)
		// A reference to an older value adds little to the size, but takes time to look up.
		growth := loop.size + times(len(older), objectBytes)
		loop.measure = loop.size + min(growth, MaxMemory/4, (m.limit-m.fixed-m.used)/4) + loopSlack
	}
	return v
}

// slicing notes that an operation may return a slice of v, which keeps all of v in use.
func (m *meter) slicing(v Value) {
	const negligible = 64 // bytes
	text, _ := v.(string)
	_, isArray := v.([]Value)
	m.sliced = m.sliced || isArray || len(text) > negligible
}

// worthwhile returns the size below which it pays to compact a value. If a large value
// must be copied for that, the copy must save a quarter of the charge.
func (m *meter) worthwhile(charged int) int {
	if m.sliced && charged > 4<<10 {
		return charged - charged/4
	}
	return charged
}

// compact measures v without the older values in it. It returns that size if it is sufficiently below
// the bytes charged for computing v, and otherwise returns charged. With the smaller size it returns a copy
// if v may contain a slice, because a slice keeps the whole original string or array in memory.
func (m *meter) compact(v Value, charged int, older valueSet) (_ Value, size int) {
	worthwhile := m.worthwhile(charged)
	size = treeSize(v, older, worthwhile, maxDepth)
	m.stepsLeft -= max(size-ownSize(v), 0) / (8 * stepBytes)
	if size == worthwhile {
		return v, charged
	}
	if m.sliced {
		v = clone(v, older)
	}
	return v, size
}
