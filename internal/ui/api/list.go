package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks"
)

// Limits of a list request.
const (
	defaultListPage = 50
	maxFilters      = 20
)

func (srv *Server) list(w http.ResponseWriter, r *http.Request) error {
	ifNoneMatch, err := tagsOf(r, "If-None-Match")
	search, err2 := searchOf(r)
	if err := cmp.Or(err, err2); err != nil {
		return err
	}
	known := search
	known.Callers = withCaller(r.Context(), search.Callers)
	page, err := srv.List(r.Context(), known)
	if err != nil {
		return err
	}
	etag, err := etagOf(page)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag)
	if page.Next != "" {
		page.Next = nextPage(search, page.Next)
		w.Header().Set("Link", "<"+page.Next+`>; rel="next"`)
	}
	if ifNoneMatch.matchesWeakly(etag) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return writeJSON(w, http.StatusOK, page)
}

// withCaller adds the names under which the request's caller may have submitted a key.
func withCaller(ctx context.Context, callers []string) []string {
	return append(slices.Clip(callers), PrincipalOf(ctx).Name, Anonymous)
}

// etagOf returns a digest of the page without AsOf, so that an unchanged list gets a 304.
func etagOf(page tasks.ExecutionPage) (string, error) {
	page.AsOf = time.Time{}
	text, err := json.Marshal(page)
	if err != nil {
		return "", fmt.Errorf("%w: write JSON: %w", message.ErrRefused, err)
	}
	digest := sha256.Sum256(text)
	return `W/"` + hex.EncodeToString(digest[:12]) + `"`, nil
}

func nextPage(s catalog.Search, after string) string {
	query := url.Values{"limit": {strconv.Itoa(s.Limit)}, "after": {after}, "caller": s.Callers, "type": s.Types}
	if s.Text != "" {
		query.Set("q", s.Text)
	}
	if s.Key != "" {
		query.Set("key", s.Key)
	}
	if s.Details {
		query.Set("details", "true")
	}
	for _, status := range s.Statuses {
		query.Add("status", string(status))
	}
	return "/v1/executions?" + query.Encode()
}

func searchOf(r *http.Request) (s catalog.Search, _ error) {
	query := r.URL.Query()
	limit, err := number(r, "limit", 1, catalog.MaxListPage, defaultListPage)
	details, err2 := boolean(r, "details")
	s = catalog.Search{Types: query["type"], Text: query.Get("q"), Key: query.Get("key"), Callers: query["caller"], After: query.Get("after"), Limit: int(limit), Details: details}
	for _, name := range query["status"] {
		if s.Statuses = append(s.Statuses, tasks.Status(name)); !slices.Contains(tasks.Statuses(), tasks.Status(name)) {
			return s, tasks.Invalid.Errorf("unknown status %+q: use RUNNING, COMPLETED, FAILED or CANCELLED", name)
		}
	}
	for _, t := range s.Types {
		err = cmp.Or(err, tasks.Invalid.Of(message.CheckType(t)))
	}
	return s, cmp.Or(checkSearch(query, s), err, err2)
}

func checkSearch(query url.Values, s catalog.Search) error {
	switch {
	case len(s.Statuses) > maxFilters || len(s.Types) > maxFilters:
		return tasks.Invalid.Errorf("too many filters: give at most %d values each for status and type", maxFilters)
	case len(query["q"]) > 1 || len(s.Text) > maxKey || !utf8.ValidString(s.Text):
		return tasks.Invalid.Errorf("q must be one UTF-8 string of at most %d bytes", maxKey)
	case query.Has("key") && (len(query["key"]) > 1 || s.Key == "" || len(s.Key) > maxKey):
		return tasks.Invalid.Errorf("key must be one string of 1 to %d bytes", maxKey)
	case s.Key != "" && s.Text != "":
		return tasks.Invalid.New("give either key or q")
	case len(s.Callers) > maxFilters || len(s.Callers) > 0 && s.Key+s.Text == "":
		return tasks.Invalid.Errorf("caller requires key or q, and takes at most %d values", maxFilters)
	case query.Has("after") && (len(query["after"]) > 1 || s.After == ""):
		return tasks.Invalid.New("after is not a valid continuation token: follow the previous page's next link unchanged")
	}
	return nil
}
