package diagram

import (
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"oneeffect/internal/decode/content"
)

// gutter is the width of the number and time columns, to the left of the lifelines.
const gutter = 18

// Text renders a diagram for a terminal that is columns wide; 0 means no limit. If the lifelines do not fit
// side by side, it lists the arrows as sentences instead.
func Text(d Diagram, columns int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %s  %s\n", d.ExecutionID, d.Type, d.Status)
	if d.TraceID != "" {
		fmt.Fprintf(&b, "trace %s\n", d.TraceID)
	}
	b.WriteByte('\n')
	c := newCanvas(d)
	if c.room = math.MaxInt; columns > 0 {
		c.room = max(columns-gutter, leastRoom)
	}
	if columns > 0 && c.width > columns {
		list(&b, d, c.room)
	} else {
		c.draw(&b, d)
	}
	return b.String()
}

// list writes a sequence diagram as a plain list, with one sentence per arrow.
func list(b *strings.Builder, d Diagram, room int) {
	for i, a := range d.Arrows {
		leftOut(b, d, i)
		fmt.Fprintf(b, "%s %s\n", aside(a), strings.Join(content.Wrap(Sentence(d, a), room), "\n"+strings.Repeat(" ", gutter)))
	}
}

// leftOut writes the number of omitted arrows if they were removed just before index i.
func leftOut(b *strings.Builder, d Diagram, i int) {
	if d.Omitted > 0 && i == maxArrows/4 {
		fmt.Fprintf(b, "%*s… %d steps omitted …\n", gutter, "", d.Omitted)
	}
}

// aside formats an arrow's number and time for the diagram's left margin.
func aside(a Arrow) string {
	number, at := "", ""
	if a.Number > 0 {
		number = fmt.Sprintf("%d.", a.Number)
	}
	if !a.At.IsZero() {
		at = clock(a.At)
	}
	return fmt.Sprintf("%4s %-12s", number, at)
}

// clock formats a time of day in UTC. A time in whole seconds, such as a Cosmos DB timestamp, gets no milliseconds.
// Otherwise an event at 10:00:00.900 would be shown as 10:00:00.000, and seem to precede one at 10:00:00.500.
func clock(t time.Time) string {
	if t.Nanosecond() == 0 {
		return t.UTC().Format(time.TimeOnly)
	}
	return t.UTC().Format("15:04:05.000")
}

// words returns a suffix for an arrow's label, such as " [crash, inferred]". It conveys the arrow's Mark and
// Inferred fields in output without colours.
func words(a Arrow) string {
	var said []string
	if a.Mark != Plain && a.Mark != Success && a.Mark != Decision && !strings.HasPrefix(a.Label, string(a.Mark)+":") {
		said = append(said, string(a.Mark))
	}
	if a.Inferred {
		said = append(said, "inferred")
	}
	if len(said) == 0 {
		return ""
	}
	return " [" + strings.Join(said, ", ") + "]"
}

// canvas is the horizontal layout of a text diagram.
type canvas struct {
	at    []int // column of each lifeline
	width int
	room  int // maximum width of one line of a label
}

const (
	least     = 12 // the minimum number of columns between the vertical lines of two participants
	leastRoom = 60 // labels are never wrapped to fewer columns than this
)

func newCanvas(d Diagram) canvas {
	c := canvas{at: make([]int, len(d.Lifelines))}
	x := gutter
	for i, l := range d.Lifelines {
		half := (utf8.RuneCountInString(l.Name) + 1) / 2
		x += half
		if i > 0 {
			x = max(x, c.at[i-1]+least)
		}
		c.at[i] = x
		x += half + 2
	}
	c.width = x - 1
	return c
}

func (c canvas) draw(b *strings.Builder, d Diagram) {
	heads := c.blank(false)
	for i, l := range d.Lifelines {
		put(heads, c.at[i]-utf8.RuneCountInString(l.Name)/2, l.Name)
	}
	line(b, heads)
	for i, a := range d.Arrows {
		leftOut(b, d, i)
		c.arrow(b, a)
	}
	line(b, c.blank(true))
}

// arrow writes the label and, below it, the arrow. An event at a single lifeline shares the label's line if
// it fits.
func (c canvas) arrow(b *strings.Builder, a Arrow) {
	from, to := c.at[a.From], c.at[a.To]
	left, right := min(from, to), max(from, to)
	says := c.blank(true)
	labels := content.Wrap(a.Label+words(a), c.room)
	for _, start := range labels[:len(labels)-1] {
		line(b, put(c.blank(true), gutter, start))
	}
	label := labels[len(labels)-1]
	x := left + 2
	length := utf8.RuneCountInString(label)
	over := x + length - c.width
	beside := over <= 0 && len(labels) == 1
	switch {
	case len(labels) > 1:
		x = gutter
	case !beside && a.Self() && left-1-length >= gutter:
		x, beside = left-1-length, true // put the label to the left of the bullet
	case !beside:
		x = max(x-over, gutter)
	}
	says = put(says, x, label)
	mark := map[bool]string{true: "×", false: "•"}[a.Mark == Crash]
	if a.Self() && beside {
		put(says, 0, aside(a))
		put(says, from, mark)
		line(b, says)
		return
	}
	line(b, says)
	row := c.blank(true)
	put(row, 0, aside(a))
	if a.Self() {
		put(row, from, mark)
		line(b, row)
		return
	}
	shaft := "─"
	if a.Reply || a.Inferred {
		shaft = "╌"
	}
	for i := left + 1; i < right; i++ {
		put(row, i, shaft)
	}
	if from < to {
		put(row, to-1, "▶")
	} else {
		put(row, to+1, "◀")
	}
	line(b, row)
}

// blank returns a row of spaces, with a vertical bar at each lifeline if lifelines is set.
func (c canvas) blank(lifelines bool) []rune {
	row := []rune(strings.Repeat(" ", c.width+1))
	if lifelines {
		for _, x := range c.at {
			row[x] = '│'
		}
	}
	return row
}

// put overwrites row with text from column x, and extends row if it is too short.
func put(row []rune, x int, text string) []rune {
	for _, r := range text {
		if x >= len(row) {
			row = append(row, r)
		} else {
			row[x] = r
		}
		x++
	}
	return row
}

func line(b *strings.Builder, row []rune) {
	b.WriteString(strings.TrimRight(string(row), " "))
	b.WriteByte('\n')
}
