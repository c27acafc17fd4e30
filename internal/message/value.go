package message

import (
	"crypto/sha256"
	"fmt"
	"time"
)

// MaxStepResult is the largest result of a step, in bytes of JSON, that later steps can read.
const MaxStepResult = 1 << 20

// maxValueStart limits LargeValue.Start.
const maxValueStart = 120

// LargeValue describes a step's result that its claim does not contain. The value is in an item of its own if Digest
// is set, and was not stored if Problem is set.
type LargeValue struct {
	Bytes   int       `json:"bytes,omitzero"`   // the size of the JSON, if it is known
	Start   string    `json:"start,omitzero"`   // the start of the JSON, for operators
	Digest  string    `json:"digest,omitzero"`  // the SHA-256 of the JSON, in hex
	Until   time.Time `json:"until,omitzero"`   // when the item expires, by the clock of Cosmos DB, unless the task finishes
	Problem string    `json:"problem,omitzero"` // why the value was not stored; never quotes it
}

// LargeValueOf returns the reference to a value that is stored in an item of its own.
func LargeValueOf(value []byte) LargeValue {
	start := Clip(string(value[:min(len(value), 2*maxValueStart)]), maxValueStart)
	return LargeValue{Bytes: len(value), Start: start, Digest: fmt.Sprintf("%x", sha256.Sum256(value))}
}

// String returns the value's size and start, or why it was not stored. It is empty for the zero value.
func (v LargeValue) String() string {
	switch {
	case v.Problem != "":
		return "not stored: " + v.Problem
	case v.Digest == "":
		return ""
	}
	return fmt.Sprintf("%d bytes: %s", v.Bytes, v.Start)
}

// ResultTooLarge returns the LargeValue.Problem of a result that exceeds MaxStepResult.
func ResultTooLarge(bytes int) string {
	return fmt.Sprintf("it has %d bytes, and the limit is %d (1 MiB)", bytes, MaxStepResult)
}
