package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"oneeffect/client"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/taskfile"
)

// checkSplit rejects a {"value":[…]} file that exists as one task. Its elements have other keys,
// so they would repeat its effect.
func (u *upload) checkSplit(ctx context.Context, whole taskfile.Row) error {
	s, ok := u.submission(whole)
	if !ok {
		return u.report.finish(nil)
	}
	id, err := u.app.submittedUnder(ctx, append(s.PreviousKeys, s.IdempotencyKey))
	if err != nil || id == "" {
		return err
	}
	return command.Usage(fmt.Errorf(`line %d: the whole object was already submitted as one task, execution %s, so the elements of "value" could repeat its effect`, whole.Line, plain(id)),
		fmt.Sprintf("nothing was submitted; pass --accept-lines %d to keep it one task or, to run each element too, keep only the array in the file", whole.Line))
}

// submittedUnder returns the id of the caller's execution with one of these keys, or "". It needs
// only the role submit, and creates nothing: the API rejects a batch item without a type, but names
// its id, which is that of a previous key if that has an execution.
func (a *app) submittedUnder(ctx context.Context, keys []string) (id string, _ error) {
	unused := rand.Text()
	results, err := a.api.SubmitBatch(ctx, []client.Submission{{IdempotencyKey: unused}, {IdempotencyKey: unused, PreviousKeys: keys}})
	if err != nil {
		return "", a.apiError(err)
	}
	for _, r := range results {
		switch {
		case r.ExecutionID != "":
		case rejectsPreviousKeys(r):
			return "", errNoPreviousKeys
		case r.Problem != nil:
			return "", a.apiError(r.Problem)
		default:
			return "", a.apiError(errors.New("the response names no execution id"))
		}
	}
	if results[0].ExecutionID == results[1].ExecutionID {
		return "", nil
	}
	return results[1].ExecutionID, nil
}
