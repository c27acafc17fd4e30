package jq

import "slices"

// region counts the memory that was allocated since a jq evaluation entered a loop or a generator.
// The meter, which enforces the memory limit, has a stack of regions and adds each allocation to the top one.
// jq backtracks: when a generator such as .[] moves on, everything computed from its previous output is garbage.
// So the generator then drops the regions above its own. If an array, an assignment or a reduce stores a value, it
// first moves that value's bytes to its own region.
// A fork is a point to which gojq can backtrack. At every fork, the rewritten query opens a region or calls
// meter.fork. If a loop iteration or a function call leaves no fork, its intermediate values are garbage too.
type region struct {
	values  int // bytes that an output may refer to
	scratch int // bytes that no output of the jq expression can refer to, such as stack frames
	loop    *loop

	roundOf int32 // the jq loop that last finished an iteration in this region; meter.fork resets it to 0
	depth   uint8 // how many loop iterations and recursive calls are on gojq's stack, counted up to cutDepth
	forked  bool  // gojq may backtrack to a point within this region
	kind    regionKind
	inPath  bool // the region belongs to a loop within a path expression
}

// regionKind labels a region, so that the meter can search for it by kind. Keeping the region's index in a jq
// variable instead would enlarge every stack frame of a deep recursion.
type regionKind uint8

const (
	callRegion regionKind = iota + 1 // a call of a recursive function
	cutRegion                        // the small backtracking point that the jq code in cutTemplate leaves in gojq
)

// loop holds the memory accounting that only jq loops and assignments need. It extends a region.
type loop struct {
	source  int     // the bytes of region.values that are not the loop's state
	scratch int     // the bytes of region.scratch that stay in use between iterations of the loop
	size    int     // the size of the loop's state when it was last measured
	measure int     // when the loop's state reaches this size, its memory use is measured again
	path    []Value // the path that an assignment updated last
}

// Approximate sizes, in bytes, of the bookkeeping data that counts towards a jq evaluation's memory limit.
const (
	regionBytes   = 40
	forkBytes     = 100
	callBytes     = 52 // a stack frame without its variables
	variableBytes = 26
	frameBytes    = 256 // an estimate of the stack frames that gojq retains for one backtracking point
)

// loopSlack is how many bytes the memory counted for a jq loop must grow before meter.carry looks for garbage.
const loopSlack = 32 << 10

func (m *meter) top() int { return len(m.regions) - 1 }

// add adds bytes to the two memory counts of region r. Negative amounts release memory.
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

// holdersFrom splits m.holders, the sorted indexes of the regions that hold values, into those below r and the rest.
func (m *meter) holdersFrom(r int) (below, others []int) {
	i := len(m.holders)
	for i > 0 && m.holders[i-1] >= r {
		i--
	}
	return m.holders[:i], m.holders[i:]
}

// open starts a region of memory accounting and returns its index. scratch is the region's initial overhead in
// bytes, such as stack frames.
func (m *meter) open(scratch int) int {
	m.regions = append(m.regions, region{depth: m.regions[m.top()].depth})
	m.add(m.top(), 0, scratch)
	return m.top()
}

// loop returns the loop state of memory region r, and creates it on first use. Bytes that the region had counted
// before then stay counted when a loop iteration ends.
func (m *meter) loop(r int) *loop {
	region := &m.regions[r]
	if region.loop == nil {
		region.loop = &loop{source: region.values, scratch: region.scratch, measure: loopSlack}
	}
	return region.loop
}

// keepFrame counts the memory of a loop iteration or recursive call that stays on gojq's stack.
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

// mayBacktrack reports whether gojq may still backtrack to a point after the start of the memory region with index
// r.
func (m *meter) mayBacktrack(r int) bool { return r != m.top() || m.regions[r].forked }

// drop removes the region at index r, and all later ones, from the meter's stack. Their bytes no longer count towards
// the evaluation's memory limit.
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

// merge ends the memory region with index r. values is how many of its bytes stay in use; they are added to the
// memory count of region r-1.
func (m *meter) merge(r, values int) {
	m.drop(r)
	m.add(r-1, values, 0)
}

// rewind is called between two outputs of the jq generator that opened memory region r. It stops counting the
// values that were computed from the previous output against the memory limit.
func (m *meter) rewind(r int) {
	m.drop(r + 1)
	m.open(regionBytes + forkBytes)
}

// close ends region r, which tracks the memory of a jq loop that has no further output. The values that the loop
// stored still count towards the memory limit.
func (m *meter) close(r int) { m.merge(r, m.regions[r].values+arrayBytes) }

// leave handles an output v of the jq expression whose memory is counted in region r. If gojq cannot backtrack
// into that expression, leave closes the region. It returns v or a copy.
func (m *meter) leave(r int, v Value) Value {
	if m.mayBacktrack(r) {
		return v
	}
	size := m.regions[r].values
	// Arrays and objects are not compacted: compact may copy v, and a jq path expression cannot continue from a
	// copy.
	if kind := TypeOf(v); kind != "array" && kind != "object" {
		v, size = m.compact(v, size, nil)
	}
	m.merge(r, size)
	return v
}

// enterCall opens a region that counts the memory of a recursive jq call. frame is the size of its stack frame.
func (m *meter) enterCall(frame int) {
	r := m.open(regionBytes)
	m.regions[r].kind = callRegion
	m.keepFrame(frame)
}

// leaveCall handles an output v of the latest recursive call, by calling m.leave for that call's region.
func (m *meter) leaveCall(v Value) Value {
	if m.regions[m.top()].kind != callRegion {
		return v
	}
	return m.leave(m.top(), v)
}

// round ends one iteration of the recursive jq loop that opened memory region r, and returns the loop's next state.
// If the iteration left a fork (a point to backtrack to), gojq retains the iteration's values and a stack frame of
// the given size. Otherwise everything allocated since the latest fork is garbage, except for the state v.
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
	if m.regions[r].inPath { // skip m.carry: it may copy v, and a jq path expression needs the original
		return v
	}
	return m.carry(m.top(), v)
}

// tested is called after the condition of jq's select was evaluated in memory region r. No output refers to the
// condition's values, so their memory is no longer counted. If gojq may backtrack into the condition, that memory
// is counted as scratch instead.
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

// adopt makes region r account for the memory of the values that is now counted in m.regions[r+1:].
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

// collect counts the memory for adding v to an array against region r, and returns the value to add.
func (m *meter) collect(r int, v Value) Value {
	switch v.(type) {
	case int, float64: // A number's memory may not have been counted yet, for example if jq's range produced it.
		m.add(r, slotBytes+ownSize(v), 0)
		return v
	}
	m.add(r, slotBytes*9/8, 0) // count an eighth more per element, for the spare capacity that append allocates
	return m.keep(r, v)
}

// keep counts v towards the memory use of region r. v was computed in the regions above r on the meter's stack.
// keep returns v or a compact copy.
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

// carry counts v, the next state of a jq loop, towards the memory use of region r, and returns the value to store.
// Measuring a state is slow, so carry only occasionally subtracts the memory of earlier states.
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

// worthwhile returns the measured size below which meter.compact should compact a value that is now counted as
// "charged" bytes. If compacting has to copy a large value, it must save at least a quarter of those bytes.
func (m *meter) worthwhile(charged int) int {
	if m.sliced && charged > 4<<10 {
		return charged - charged/4
	}
	return charged
}

// compact returns v and the bytes to count for it against the memory limit. That is normally charged, the bytes
// counted while computing v. If v, without the values in older, is sufficiently smaller, compact returns that size
// instead. It then also copies v if v may contain a slice, which would keep a whole string or array in memory.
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
