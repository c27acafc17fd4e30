// Package diagram draws the sequence diagram of one execution, from the attempts recorded in its claim and
// from the execution's history.
//
//	Timeline ─▶ Of ─▶ Diagram ─▶ SVG, or Text
//
// The package does no I/O. The dashboard and taskctl both use it, so they show the same arrows.
//
//	G1  Each arrow shows a recorded event or is marked as inferred. If an attempt
//	    recorded no outcome, its call is drawn as possible. A key is shown whole, and only if
//	    the claim records it.
//	G2  The diagram's size is limited for any history, and it reports what it omits.
//	G3  Input from callers, downstreams and operators is rendered only as plain text, in
//	    a terminal or a browser.
package diagram

import (
	"slices"
	"strings"
	"time"
	"unicode"
)

// Diagram is a sequence diagram that SVG or Text can render.
type Diagram struct {
	ExecutionID string
	Type        string
	Status      string
	TraceID     string
	Lifelines   []Lifeline
	Arrows      []Arrow
	Omitted     int // number of arrows removed from the middle of a long diagram
}

// Lifeline is a participant in the diagram, drawn as a vertical line.
type Lifeline struct {
	Name string
	Kind Kind
}

// Kind is the role of a participant.
type Kind string

// The kinds of participant, in their order from left to right.
const (
	Operator     Kind = "operator"
	Broker       Kind = "broker"
	Worker       Kind = "worker"
	Claims       Kind = "claims"
	Downstream   Kind = "downstream"
	Orchestrator Kind = "orchestrator"
	Store        Kind = "store"
)

// Arrow is one event. It connects two lifelines, or starts and ends at the same one.
type Arrow struct {
	Number   int // starts at 1; 0 marks an unnumbered remark
	From, To int // indexes into Diagram.Lifelines
	Label    string
	At       time.Time // zero if no time was recorded
	Mark     Mark
	Reply    bool // a response, or a message from or to Service Bus; drawn dashed
	Inferred bool // not recorded; deduced from other records, or only possible
}

// Self reports whether the arrow starts and ends at the same lifeline.
func (a Arrow) Self() bool { return a.From == a.To }

// Mark classifies an arrow for highlighting.
type Mark string

// The values of Mark.
const (
	Plain     Mark = ""
	Crash     Mark = "crash"     // the worker stopped before it recorded a result
	Fault     Mark = "fault"     // a test injected a fault other than a crash
	Expired   Mark = "expired"   // a message lock or a lease expired
	Busy      Mark = "busy"      // the claim was leased or not yet due, so a delivery had to wait
	Fenced    Mark = "fenced"    // a write by an earlier owner of the claim was, or would be, rejected
	Duplicate Mark = "duplicate" // a repeated or late event changed nothing
	Failure   Mark = "failure"   // the task or a call failed
	Success   Mark = "success"   // the task or a step succeeded
	Decision  Mark = "decision"  // an operator acted
)

// maxArrows limits the size of a diagram (diagram/G2). The arrows come from the claim, which retains 32 attempts, and
// from the execution's history, which retains 64 entries plus one for each run.
const maxArrows = 400

// bounded removes arrows from the middle of the diagram until at most maxArrows remain.
func (d *Diagram) bounded() {
	d.Omitted = max(len(d.Arrows)-maxArrows, 0)
	if d.Omitted > 0 {
		d.Arrows = slices.Delete(d.Arrows, maxArrows/4, maxArrows/4+d.Omitted)
	}
}

// maxLabel is the maximum length of an arrow's label, in characters.
const maxLabel = 110

// plain returns text as one printable line (diagram/G3). The argument "most" limits its length in characters. Line
// breaks and tabs become spaces. Other unprintable characters, including bidirectional overrides, become U+FFFD.
func plain(text string, most int) string {
	var b strings.Builder
	n := 0
	for _, r := range text {
		if n == most {
			b.WriteRune('…')
			break
		}
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			r = ' '
		case !unicode.IsPrint(r):
			r = '�'
		}
		b.WriteRune(r)
		n++
	}
	return b.String()
}
