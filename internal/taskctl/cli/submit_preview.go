package cli

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/taskctl/taskfile"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/api"
)

const (
	previewTasks   = 3   // how many tasks are shown from the start of the file, and from its end
	maxPreviewText = 400 // the most characters shown of a payload, and of the column names
)

// filePreview is what "submit --file --dry-run" prints.
type filePreview struct {
	Format    string        `json:"format"`
	Columns   []string      `json:"columns,omitzero"`
	Count     int           `json:"count"` // the number of rows that would be submitted
	Rejected  int           `json:"rejected"`
	Identical int           `json:"identical,omitzero"` // how many of the counted rows repeat an earlier row
	First     []previewTask `json:"first"`
	Last      []previewTask `json:"last"` // does not repeat the tasks in First
}

type previewTask struct {
	Line        int            `json:"line"`
	Key         string         `json:"key,omitzero"`
	ExecutionID string         `json:"executionId,omitzero"`
	Type        string         `json:"type,omitzero"`
	RunAt       time.Time      `json:"runAt,omitzero"`
	Payload     jsontext.Value `json:"payload,omitzero"`
	Tasks       []client.Task  `json:"tasks,omitzero"`
}

// preview reads a file as a submission would, and creates nothing.
func (u *upload) preview(file *taskfile.File) error {
	p := filePreview{Format: file.Format, Columns: file.Columns}
	for row, err := range file.Rows() {
		if err != nil {
			return fileError(err)
		}
		s, ok := u.submission(row)
		if !ok {
			continue
		}
		if err := u.validate(s); err != nil {
			u.report.reject(row.Line, err)
			continue
		}
		u.report.noteIfIdentical(row.Line, cmp.Or(s.ExecutionID, "key "+s.IdempotencyKey))
		p.add(row.Line, s)
	}
	u.report.printRepeats()
	p.Rejected, p.Identical = u.report.Rejected, u.report.Identical
	if err := u.app.printPreview(p); err != nil || p.Rejected == 0 {
		return err
	}
	return command.Failed(errors.New("some lines would be rejected"), "fix those lines, or leave them out with --skip-lines")
}

// validate runs the API's own validation on the JSON that a real run would send for s.
func (u *upload) validate(s client.Submission) error {
	item, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return api.CheckBatchItem(item, cmp.Or(u.maxMessage, orchestrator.DefaultMaxMessage))
}

func (p *filePreview) add(line int, s client.Submission) {
	task := previewTask{Line: line, ExecutionID: s.ExecutionID, Type: s.Type, RunAt: s.RunAt, Payload: jsontext.Value(s.Payload), Tasks: s.Tasks}
	if !tasks.KeyFromValues(s.IdempotencyKey) {
		task.Key = s.IdempotencyKey
	}
	if p.Count++; len(p.First) < previewTasks {
		p.First = append(p.First, task)
	} else {
		p.Last = append(p.Last[max(0, len(p.Last)-previewTasks+1):], task)
	}
}

func (a *app) printPreview(p filePreview) error {
	facts := [][]string{{"format", plain(p.Format)}}
	if len(p.Columns) > 0 {
		facts = append(facts, []string{"columns", truncate(plain(strings.Join(p.Columns, ", ")), maxPreviewText)})
	}
	facts = append(facts, []string{"tasks", strconv.Itoa(p.Count)})
	if err := a.Print(p, nil, facts); err != nil || a.Output == command.JSON {
		return err
	}
	var rows [][]string
	for i, t := range slices.Concat(p.First, p.Last) {
		if i == previewTasks && p.Count > 2*previewTasks {
			rows = append(rows, []string{"…"})
		}
		if len(t.Tasks) > 0 {
			t.Type = tasks.TypeFanOut
			t.Payload, _ = json.Marshal(t.Tasks) // cannot fail: the tasks were decoded from JSON
		}
		_ = t.Payload.Compact() // fails only if there is no payload
		rows = append(rows, []string{strconv.Itoa(t.Line), plain(cmp.Or(t.ExecutionID, t.Key, "-")), plain(t.Type), cmp.Or(formatTime(t.RunAt), "-"), truncate(plain(string(t.Payload)), maxPreviewText)})
	}
	if len(rows) > 0 {
		a.Summarize("")
		if err := a.Print(nil, []string{"LINE", "KEY", "TYPE", "RUN AT", "PAYLOAD"}, rows); err != nil {
			return err
		}
	}
	a.Summarize(fmt.Sprintf("dry run: %d would be submitted, %d rejected; nothing was submitted", p.Count, p.Rejected))
	return nil
}
