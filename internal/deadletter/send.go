package deadletter

import (
	"cmp"
	"slices"

	"oneeffect/internal/wire"
)

// Send posts one request of a bulk action to the API. Its methods drive a whole action, for
// taskctl and the dashboard.
type Send func(wire.BulkRequest) (wire.BulkResponse, error)

// Visit receives a result, and at most how many the action has. An error stops the action.
type Visit func(r wire.BulkResult, total int) error

// All applies the action to every dead letter that the request selects. If the filter names dead
// letters, it reads no further than the last of them.
func (send Send) All(request wire.BulkRequest, visit Visit) error {
	total, last := 0, int64(-1)
	for _, text := range request.Filter.IDs {
		id, _ := ParseID(text) // the API rejects an invalid one
		last = max(last, id.Sequence)
	}
	for next := &request; next != nil; {
		page, err := send(*next)
		if err != nil {
			return err
		}
		total = max(total, page.Total)
		for _, r := range page.Results {
			if err := visit(r, total); err != nil {
				return err
			}
		}
		if next = page.Next; next != nil && last >= 0 && next.From > last {
			break
		}
	}
	return nil
}

// Only is All for any number of dead letters, such as those of a dry run.
func (send Send) Only(request wire.BulkRequest, ids []ID, visit Visit) error {
	sorted := slices.SortedFunc(slices.Values(ids), func(a, b ID) int { return cmp.Compare(a.Sequence, b.Sequence) })
	for chunk := range slices.Chunk(sorted, MaxBulk) {
		request.Filter.IDs, request.From, request.Limit = nil, chunk[0].Sequence, len(chunk)
		for _, id := range chunk {
			request.Filter.IDs = append(request.Filter.IDs, id.String())
		}
		if err := send.All(request, func(r wire.BulkResult, _ int) error { return visit(r, len(ids)) }); err != nil {
			return err
		}
	}
	return nil
}
