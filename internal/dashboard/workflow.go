package dashboard

import "oneeffect/internal/diagram"

const (
	openRows   = 30  // a workflow's earlier rows are folded
	inlineData = 100 // characters; a longer value is folded
)

// workflowTable is the journal of a workflow, split so that its end is in view.
type workflowTable struct {
	Earlier, Latest []diagram.Row
}

// WorkflowTable returns the rows of the execution's workflow.
func (p executionPage) WorkflowTable() workflowTable {
	w := p.Execution.Workflow
	rows, folded := diagram.Rows(w), len(w.Entries)-openRows
	if folded < openRows/3 {
		return workflowTable{Latest: rows}
	}
	return workflowTable{Earlier: rows[:folded], Latest: rows[folded:]}
}

// dataStart returns the start of a value that is too long for its row, or else "".
func dataStart(data string) string {
	if runes := []rune(data); len(runes) > inlineData {
		return string(runes[:inlineData]) + "…"
	}
	return ""
}
