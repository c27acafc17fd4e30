package executions

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"strings"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
)

const (
	pageSize = 200 // the API's maximum
	maxPages = 200 // limits the requests of one List, because the API may return any number of empty pages
)

// Find implements tasks.Source.
func (s *Source) Find(ctx context.Context, ref tasks.Ref, depth tasks.Depth) (tasks.Task, error) {
	t, err := at(ctx, s, ref, func(id string) (tasks.Task, error) { return s.read(ctx, id) })
	if err == nil && depth > tasks.Alone {
		s.mentionKey(ctx, ref, t)
	}
	return t, err
}

func (s *Source) read(ctx context.Context, id string) (tasks.Task, error) {
	return sendTo(ctx, s.Conn, id, apiclient.Request{Retry: true})
}

// Timeline implements tasks.Source.
func (s *Source) Timeline(ctx context.Context, ref tasks.Ref) (tasks.Timeline, error) {
	return at(ctx, s, ref, func(id string) (tasks.Timeline, error) {
		t, resp, err := send[tasks.Timeline](ctx, s.Conn, apiclient.Request{Path: apiclient.ExecutionPath(id) + "/timeline", Retry: true})
		t.Response = resp.Body
		return t, err
	})
}

// List implements tasks.Source.
func (s *Source) List(ctx context.Context, f tasks.Filter) (tasks.Page, error) {
	all := tasks.Page{Executions: []tasks.ExecutionRow{}}
	query, err := queryOf(f)
	for pages := 0; err == nil && pages < maxPages && (pages == 0 || all.More && len(all.Tasks) < f.Limit); pages++ {
		query.Set("limit", strconv.Itoa(min(max(f.Limit-len(all.Tasks), 1), pageSize)))
		var page tasks.ExecutionPage
		if page, err = get[tasks.ExecutionPage](ctx, s.Conn, "/v1/executions?"+query.Encode()); err == nil {
			add(&all, page)
			query, err = url.ParseQuery(all.Next)
		}
	}
	return all, err
}

func queryOf(f tasks.Filter) (url.Values, error) {
	if len(f.Labels) > 0 || !f.Since.IsZero() || !f.Until.IsZero() {
		return nil, tasks.Invalid.New("an orchestrator selects executions neither by label nor by time: use their status, type or key")
	}
	if f.After != "" { // the cursor has the filters
		query, err := url.ParseQuery(f.After)
		return query, tasks.Invalid.Of(err)
	}
	query := url.Values{"type": f.Types, "caller": f.Callers}
	if len(f.Statuses) < len(tasks.Statuses()) {
		for _, status := range f.Statuses {
			query.Add("status", status.Name())
		}
	}
	if f.Key != "" {
		query.Set("key", f.Key)
	}
	if f.Details {
		query.Set("details", "true")
	}
	return query, nil
}

// add appends one of the API's pages.
func add(all *tasks.Page, page tasks.ExecutionPage) {
	for _, e := range page.Executions {
		all.Tasks = append(all.Tasks, tasks.Row{
			Key: e.Key, Type: e.Type, Status: string(e.Status), Run: e.Run, UpdatedAt: cmp.Or(e.EndedAt, e.CreatedAt),
			Waiting: cmp.Or(e.Waiting, &wire.Cause{}).Reason, Reason: e.Reason, Claim: e.ExecutionID,
		})
	}
	if page.Order == tasks.NoOrder {
		all.Unordered += len(page.Executions)
	}
	all.Executions, all.AsOf, all.Warning = append(all.Executions, page.Executions...), cmp.Or(all.AsOf, page.AsOf), cmp.Or(all.Warning, page.Warning)
	_, all.Next, all.More = strings.Cut(page.Next, "?")
}
