package dashboard

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/queues"
)

// This file has the forms for a key whose message has not reached a worker.

// earlyCancel is the advice on a message that may be waiting in a source, and has no claim yet.
type earlyCancel struct {
	Source string
	Facts  []string
	Form   stepForm
}

// earlyCancels returns that advice for each source that accepts the cancel, unless the page shows a task or receipt.
// submitted names the source of the rejected form, if any.
func (s *Server) earlyCancels(ctx context.Context, sources []*queues.Source, page findPage, submitted string, rejected rejectedForm) (all []earlyCancel) {
	key := strings.TrimSpace(page.Key)
	if key == "" || slices.ContainsFunc(page.Results, func(r keyResult) bool { return len(r.Records) > 0 }) {
		return nil
	}
	states, _ := s.opts.Queues.States(ctx) // after an error, the advice only lacks the pauses
	for i, source := range sources {
		t := queueTask(source, advice.OfKey(ctx, key, source, states))
		if t.CanOperate = page.CanOperate && source.Err == nil; source.Name() == submitted {
			t.rejected = rejected
		}
		t.idPrefix = fmt.Sprintf("waiting%d-", i)
		facts := t.Explanation()
		for _, form := range t.Forms() {
			all, facts = append(all, earlyCancel{source.Name(), facts, form}), nil
		}
	}
	return all
}

// earlySignal is the form for signalling a workflow that has not started: its key has no claim in the source yet.
type earlySignal struct {
	Source    string
	NeedsType bool
	Form      stepForm
}

// earlySignals returns a signal form for each source that has a workflow. If the user's last submission was rejected,
// the parameter "submitted" names its source, and that source's form shows the error.
func earlySignals(sources []*queues.Source, key, submitted string, rejected rejectedForm) (forms []earlySignal) {
	for _, source := range sources {
		setup, found := source.WorkflowSetup()
		if !found {
			continue
		}
		query := url.Values{"source": {source.Name()}, "key": {strings.TrimSpace(key)}, "early": {"yes"}}
		form := earlySignal{source.Name(), setup.TypeFrom != decoder.NoType, stepForm{Step: advice.Step{Do: advice.Signal}, ID: "signal", Address: findSignalPath + "?" + query.Encode()}}
		if source.Name() == submitted {
			form.Form.Of.rejected = rejected
			form.Form.retain(rejected)
		}
		forms = append(forms, form)
	}
	return forms
}
