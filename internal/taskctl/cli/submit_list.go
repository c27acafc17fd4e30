package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/taskctl/taskfile"
)

// A JSON object around a list, such as {"value":[…]}, can be submitted as one task, or as one task per element. Doing
// both would repeat the effects. So taskctl checks how each such object was first submitted, and creates no tasks for
// it in the other way.

// joinIfSubmitted handles a file that is one JSON object with a list, such as {"value":[…]}. If that object was
// submitted as one task before, the file is read as that task instead of being split into the list's elements.
func (u *upload) joinIfSubmitted(ctx context.Context, file *taskfile.File) error {
	if file.Whole == nil || file.Whole.List == nil {
		return nil
	}
	ids, err := u.submitted(ctx, []taskfile.Row{file.Whole.List.Whole})
	if err == nil && ids[0] != "" {
		file.Join()
	}
	return err
}

// checkedRows yields the file's rows, checking them a batch at a time. A row that holds a list, such as
// {"value":[…]}, may be rejected because one of its elements was already submitted as a task: see checkLists.
func (u *upload) checkedRows(ctx context.Context, file *taskfile.File) iter.Seq2[taskfile.Row, error] {
	return func(yield func(taskfile.Row, error) bool) {
		var rows []taskfile.Row
		flush := func() bool {
			if err := u.checkLists(ctx, rows); err != nil {
				yield(taskfile.Row{}, err)
				return false
			}
			stopped := slices.ContainsFunc(rows, func(row taskfile.Row) bool { return !yield(row, nil) })
			rows = rows[:0]
			return !stopped
		}
		for row, err := range file.Rows() {
			if err != nil {
				yield(row, fileError(err))
				return
			}
			rows = append(rows, row)
			if (rows[0].List == nil || len(rows) == batchLines || row.Offset-rows[0].Offset >= maxPayload) && !flush() {
				return
			}
		}
		flush()
	}
}

// checkLists checks the rows that are JSON objects with a list, such as {"value":[…]}. It accepts an object that
// was already submitted as one task. Otherwise it rejects the object if one of the list's elements was already
// submitted as a task of its own.
func (u *upload) checkLists(ctx context.Context, rows []taskfile.Row) error {
	var readings []taskfile.Row // the rows to look up: each whole object, followed by its elements
	var objects []*taskfile.Row // objects[i] is the row that readings[i] comes from
	for i, row := range rows {
		if row.List != nil {
			readings = append(append(readings, row.List.Whole), row.List.Elements()...)
			objects = append(objects, slices.Repeat([]*taskfile.Row{&rows[i]}, len(readings)-len(objects))...)
		}
	}
	u.keyOwners = map[string]keyOwner{}
	ids, err := u.submitted(ctx, readings)
	for i, id := range ids {
		row, isWhole, how := objects[i], i == 0 || objects[i] != objects[i-1], "by its values"
		switch column := readings[i].KeyColumn; {
		case id == "" || row.List == nil:
			continue
		case isWhole:
			if row.Err != nil || row.Warning != "" {
				row.Err, row.Warning = nil, "the whole object was already submitted as one task, so it stays one: do not submit its elements"
			}
			row.Submission, row.List = readings[i].Submission, nil
			continue
		case column != "":
			how = fmt.Sprintf("with --key-column %.64q", column)
			if isElement, err := u.isElement(ctx, id, readings[i], row.List.IsPage); err != nil {
				return err
			} else if !isElement {
				continue
			}
		case readings[i].Submission.IdempotencyKey != "":
			how = "with its idempotencyKey"
		}
		row.Err, row.List = fmt.Errorf("an element of the list was already submitted %s, as execution %s, so the whole object could repeat its effect: remove the object, and submit its elements in that way", how, id), nil
	}
	return err
}

// isElement reports whether the execution with the given id is an earlier submission of a list element. The execution
// was found because its key equals a field of the element. That may be chance: the key "1" also equals a quantity of 1.
// So the task types must match too. If the field is not --key-column, so must the payloads.
//
// A caller without the role "read" cannot compare type and payload. The equal key then counts only if the field
// is --key-column, or the list is a page of an API's response.
func (u *upload) isElement(ctx context.Context, id string, element taskfile.Row, isPage bool) (bool, error) {
	named := element.KeyColumn == u.KeyColumn
	if _, read := u.keyOwners[id]; !read {
		e, err := u.app.bulkAPI.Get(ctx, id)
		if problem, ok := errors.AsType[*client.Error](err); ok && problem.Status == http.StatusForbidden {
			return isPage || named, nil
		} else if err != nil {
			return false, u.lookupFailed(ctx, u.app.apiError(err))
		}
		v, err := decode[api.View](u.app, e.Response.Body)
		if err != nil {
			return false, err
		}
		u.keyOwners[id] = keyOwner{v.Type, fingerprintOf(v.Type, v.Payload)}
	}
	owner, s := u.keyOwners[id], element.Submission
	return owner.taskType == s.Type && (named || owner.fingerprint == fingerprintOf(s.Type, s.Payload)), nil
}

// keyOwner describes an existing execution whose key equals a field of a list element.
type keyOwner struct{ taskType, fingerprint string }

func fingerprintOf(taskType string, payload []byte) string {
	fingerprint, _ := claim.Fingerprint(taskType, payload) // empty for a payload that cannot be submitted
	return fingerprint
}

// lookupFailed handles an error from checking whether rows were already submitted. It returns err, except in a dry
// run, which warns once and skips further checks.
func (u *upload) lookupFailed(ctx context.Context, err error) error {
	if err == nil || !u.dryRun || ctx.Err() != nil {
		return err
	}
	if !u.unchecked {
		fmt.Fprintf(u.app.Stderr, "warning: cannot check whether a list was submitted the other way, as one task or as its elements; a real run checks that, so keep the object around each list: %s\n", plain(err.Error()))
	}
	u.unchecked = true
	return nil
}

// submitted returns, for each row, the id of the execution that this API caller has already submitted with
// the row's key, or "" if there is none.
func (u *upload) submitted(ctx context.Context, rows []taskfile.Row) (ids []string, err error) {
	const size = batchLines - 1
	ids = make([]string, len(rows))
	for i := 0; i < len(rows) && err == nil && !u.unchecked; i += size {
		err = u.lookupFailed(ctx, u.lookUp(ctx, rows[i:min(i+size, len(rows))], ids[i:]))
	}
	return ids, err
}

// lookUp sets ids[i] if the API caller already has an execution under the key of rows[i]. It needs only the role
// "submit", because it submits a batch that is invalid on purpose: no item has a type, so nothing is created. Each item
// lists a row's keys as previousKeys. If one of them has an execution, the API's rejection has that execution's id.
// Otherwise it has the same id as the rejection of the first item, which lists no keys.
func (u *upload) lookUp(ctx context.Context, rows []taskfile.Row, ids []string) error {
	batch := slices.Repeat([]client.Submission{{IdempotencyKey: rand.Text()}}, 1+len(rows))
	for i, row := range rows {
		if s, err := u.keyed(row); err == nil && s.IdempotencyKey != "" && len(s.IdempotencyKey) <= maxKey {
			batch[1+i].PreviousKeys = append(s.PreviousKeys, s.IdempotencyKey)
		}
	}
	results, err := u.app.bulkAPI.SubmitBatch(ctx, batch)
	if err != nil {
		return u.app.apiError(err)
	}
	for i, r := range results {
		switch {
		case r.ExecutionID != "":
			if r.ExecutionID != results[0].ExecutionID {
				ids[i-1] = r.ExecutionID
			}
		case r.Problem != nil:
			return u.app.apiError(r.Problem)
		default:
			return u.app.apiError(errors.New("the response names no execution id"))
		}
	}
	return nil
}
