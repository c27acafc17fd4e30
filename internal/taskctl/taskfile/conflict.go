package taskfile

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"strconv"

	"oneeffect/client"
	"oneeffect/internal/message"
)

// recentKeys is how many of the latest keys, at least, are remembered to find conflicts in a JSON Lines file. That is
// far more than one batch, whose rows are submitted concurrently. Rows that are further apart are in different batches,
// so if they conflict, the API rejects the later row.
const recentKeys = 250_000

// conflicts finds rows that repeat the id or key of an earlier row with different values. It stores only hashes.
type conflicts struct {
	seed          maphash.Seed
	limit         int // the maximum size of recent; 0: no limit
	recent, older map[uint64]firstRow
}

// firstRow holds the line number of the first row with a given key, and a hash of that row's values. The hash is short
// to save memory: if a collision hides a conflict, the API still rejects one of the rows.
type firstRow struct{ line, values uint32 }

func newConflicts(limit int) *conflicts {
	return &conflicts{seed: maphash.MakeSeed(), limit: limit, recent: map[uint64]firstRow{}}
}

// check returns an error if an earlier row has the same executionId or idempotency key, but different values.
func (c *conflicts) check(r Row) error {
	name, value := "executionId", r.Submission.ExecutionID
	if value == "" {
		name, value = "key", r.Submission.IdempotencyKey
		if unquoted, err := strconv.Unquote(value); err == nil && value[0] == '"' {
			value = unquoted // the API also removes the quotes around a key
		}
	}
	if r.Err != nil || value == "" {
		return nil
	}
	values, valid := c.hashValues(r.Identity())
	if !valid {
		return nil // a payload is invalid, which is left for the API to report
	}
	id := maphash.Comparable(c.seed, [2]string{name, value})
	switch first := cmp.Or(c.recent[id], c.older[id]); {
	case first.line == 0:
		if c.limit > 0 && len(c.recent) == c.limit {
			c.recent, c.older = map[uint64]firstRow{}, c.recent
		}
		c.recent[id] = firstRow{uint32(r.Line), values}
	case first.values != values:
		return fmt.Errorf("its %s %.64q is also that of an earlier row on line %d, which has other values: delete the wrong row or, if both are tasks, give each its own %[1]s", name, value, first.line)
	}
	return nil
}

// hashValues hashes a submission's start time, task types and payloads. Like the API, it ignores spacing, field
// order and the spelling of numbers. valid is false if a payload is invalid.
func (c *conflicts) hashValues(s client.Submission) (sum uint32, valid bool) {
	var h maphash.Hash
	h.SetSeed(c.seed)
	maphash.WriteComparable(&h, [2]int64{s.RunAt.UnixMilli(), int64(len(s.Tasks))})
	tasks := s.Tasks
	if len(tasks) == 0 {
		tasks = []client.Task{{Type: s.Type, Payload: s.Payload}}
	}
	for _, task := range tasks {
		payload, err := message.CanonicalExact([]byte(cmp.Or(string(task.Payload), "{}")))
		if err != nil {
			return 0, false
		}
		maphash.WriteComparable(&h, [2]string{task.Type, string(payload)})
	}
	return uint32(h.Sum64()), true
}
