package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/taskctl/taskfile"
	"oneeffect/internal/tasks"
)

// Limits of what a fileReport remembers.
const (
	maxTrackedRows     = 500_000
	maxTrackedMessages = 100
	maxRanges          = 20
)

// fileReport counts the rows of "submit --file" by result, and prints each distinct error or warning once.
type fileReport struct {
	Created    int           `json:"created"`
	Existing   int           `json:"existing"`
	Rejected   int           `json:"rejected"`
	Identical  int           `json:"identical,omitzero"`  // among Existing: rows that repeat an earlier row of the file
	Executions []acceptedRow `json:"executions,omitzero"` // set only with --print-ids

	app      *app
	progress *progress
	printIDs bool
	byText   int             // rows already submitted by taskctl 0.2.0 or older, which derived a row's key from its exact text
	seen     map[string]bool // the execution ids of the rows so far
	messages []*repeatedMessage
}

type acceptedRow struct {
	Line        int    `json:"line"`
	Key         string `json:"key,omitzero"`
	ExecutionID string `json:"executionId"`
	Created     bool   `json:"created"`
}

// repeatedMessage is a message that was printed for one line of the input file, with the later lines that caused the
// same message.
type repeatedMessage struct {
	text   string
	first  int
	count  int
	ranges [][2]int
}

func (r *fileReport) accept(line int, key string, result client.BatchResult) {
	if tasks.KeyFromValues(key) {
		key = ""
	}
	row, word := acceptedRow{line, key, result.ExecutionID, result.Status == http.StatusCreated}, "existing"
	if row.Created {
		r.Created, word = r.Created+1, "created"
	} else {
		r.Existing++
	}
	r.noteIfIdentical(line, row.ExecutionID)
	if result.PreviousKey != "" {
		r.byText++
	}
	if result.Warning != "" {
		r.note(line, "warning: "+result.Warning)
	}
	if r.printIDs && r.app.Output == command.JSON {
		r.Executions = append(r.Executions, row)
	} else if r.printIDs {
		r.progress.clear()
		fmt.Fprintf(r.app.Stdout, "%d\t%s\t%s\t%s\n", line, cmp.Or(plain(key), "-"), plain(row.ExecutionID), word)
	}
}

// noteIfIdentical counts and reports a row that has the same execution ID as an earlier row of the file.
func (r *fileReport) noteIfIdentical(line int, id string) {
	if r.seen[id] {
		r.Identical++
		r.note(line, "identical to an earlier line, so both are one execution: to run both, give them different keys")
	} else if len(r.seen) < maxTrackedRows {
		r.seen[id] = true
	}
}

func (r *fileReport) reject(line int, err error) {
	r.Rejected++
	r.note(line, err.Error())
}

func (r *fileReport) note(line int, text string) {
	if i := slices.IndexFunc(r.messages, func(m *repeatedMessage) bool { return m.text == text }); i >= 0 {
		r.messages[i].add(line)
		return
	}
	if len(r.messages) < maxTrackedMessages {
		r.messages = append(r.messages, &repeatedMessage{text: text, first: line})
	}
	r.progress.clear()
	fmt.Fprintf(r.app.Stderr, "line %d: %s\n", line, plain(text))
}

func (m *repeatedMessage) add(line int) {
	m.count++
	if last := len(m.ranges) - 1; last >= 0 && line-m.ranges[last][1] <= 1 && line >= m.ranges[last][1] {
		m.ranges[last][1] = line
	} else if len(m.ranges) <= maxRanges {
		m.ranges = append(m.ranges, [2]int{line, line})
	}
}

func (m *repeatedMessage) lines() string {
	names := make([]string, len(m.ranges))
	for i, r := range m.ranges {
		names[i] = taskfile.Lines{r}.String()
	}
	if len(names) > maxRanges {
		names[maxRanges] = "…"
	}
	return strings.Join(names, ", ")
}

func (r *fileReport) printRepeats() {
	r.progress.clear()
	for _, m := range r.messages {
		if m.count > 0 {
			fmt.Fprintf(r.app.Stderr, "%d more like line %d, at line %s\n", m.count, m.first, m.lines())
		}
	}
}

// finish prints the summary, and returns the command's error.
func (r *fileReport) finish(err error) error {
	r.printRepeats()
	if r.byText > 0 {
		fmt.Fprintf(r.app.Stderr, "warning: an earlier taskctl submitted %d of these lines and identified them by their text; remove them or keep their text, because a reformatted one may run again\n", r.byText)
	}
	if err == nil && r.Rejected > 0 {
		err = command.Failed(errors.New("some lines were rejected"), "fix those lines and run the same command again, as the same user; a line with unchanged values is not submitted twice")
	}
	if err == nil && r.Created+r.Existing == 0 {
		fmt.Fprintln(r.app.Stderr, "warning: the file has no tasks")
	}
	summary := fmt.Sprintf("submit: %d created, %d existing, %d rejected", r.Created, r.Existing, r.Rejected)
	if r.Identical > 0 {
		summary += fmt.Sprintf("; %d identical to an earlier line", r.Identical)
	}
	if r.printIDs && r.app.Output != command.JSON { // keep the summary out of the ID list on standard output
		fmt.Fprintln(r.app.Stderr, summary)
		return err
	}
	return errors.Join(err, r.app.Print(r, nil, [][]string{{summary}}))
}
