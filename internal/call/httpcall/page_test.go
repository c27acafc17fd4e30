package httpcall

import (
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
)

const page = "<html>\r\n<head><title>404 Not Found</title></head></html>"

func respondWith(status int, body string, header http.Header) http.RoundTripper {
	return New(roundTripFunc(func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body))}, nil
	}), Options{})
}

// An HTML 404 or 405 is an unknown outcome, whether Classify or the handler itself interprets it (httpcall/H5).
func TestErrorPage_IsAnUnknownOutcome(t *testing.T) {
	var zipped strings.Builder
	w := gzip.NewWriter(&zipped)
	if _, err := io.WriteString(w, page); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	typed := func(value string) http.Header { return http.Header{"Content-Type": {value}} }
	for name, c := range map[string]struct {
		body   string
		header http.Header
		isPage bool
	}{
		"declared":     {"Sorry<br>", typed("Text/HTML; charset=utf-8"), true},
		"long":         {page + strings.Repeat("x", 3*maxSniffed), typed("text/html"), true},
		"no type":      {"\n <H1>Not Found</H1>", nil, true},
		"as JSON":      {page, typed("application/json"), true},
		"as XML":       {`<?xml version="1.0"?><!-- a --><!DOCTYPE` + "\nHTML>", typed("text/xml"), true},
		"BOM":          {"\ufeff" + page, typed("text/plain"), true},
		"UTF-16":       {"\xff\xfe" + strings.Join(strings.Split(page, ""), "\x00") + "\x00", nil, true},
		"gzip":         {zipped.String(), http.Header{"Content-Encoding": {"gzip"}}, true},
		"undecodable":  {"x", http.Header{"Content-Encoding": {"br"}, "Content-Type": {"text/html"}}, true},
		"JSON as HTML": {`{"error":"<id> is unknown"}`, typed("text/html"), false},
		"text as HTML": {"no such order", typed("text/html"), false},
		"XML":          {"<a>no such order</a>", typed("application/xml"), false},
		"empty":        {"", typed("text/html"), false},
		"stored":       {page, http.Header{"Idempotent-Replayed": {"true"}}, false},
	} {
		for _, status := range []int{400, 404, 405} {
			want := handler.NotApplied
			if c.isPage && status != 400 {
				want = handler.Unknown
			}
			client := &http.Client{Transport: respondWith(status, c.body, c.header)}
			if o, _ := Classify(client.Post("http://api", "", nil)); o.Kind != want || (o.Retry == handler.Counted) != (want == handler.Unknown) {
				t.Errorf("%s, %d: %+v, want %v", name, status, o, want)
			}
			ctx, call := Begin(t.Context(), Step{AtMostOnce: true})
			request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://api", nil)
			resp, err := client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(resp.Body); string(body) != c.body || errors.Join(err, resp.Body.Close()) != nil {
				t.Errorf("%s, %d: the handler read %q, %v", name, status, body, err)
			}
			if o := call.Correct(handler.Outcome{Kind: handler.NotApplied}); o.Kind != want {
				t.Errorf("%s, %d: the handler's rejection is %v, want %v", name, status, o.Kind, want)
			}
			if _, err := do(ctx, client.Transport, "POST", "http://api", "", ""); errors.Is(err, errRepeat) != (want == handler.Unknown) {
				t.Errorf("%s, %d: the repeat returned %v", name, status, err)
			}
		}
	}
}

// A 2xx with an HTML page is an unknown outcome, unless the request has asked for a page (httpcall/H10).
func TestCheckPage_RejectsOnlyAnUnexpectedPage(t *testing.T) {
	post := &http.Request{Method: http.MethodPost}
	accepting := func(value string) *http.Request {
		return &http.Request{Method: http.MethodPost, Header: http.Header{"Accept": {value}}}
	}
	for name, c := range map[string]struct {
		request           *http.Request
		contentType, body string
		length            int64
		isPage            bool
	}{
		"POST":            {post, "text/html", page, -1, true},
		"no type":         {post, "", page, -1, true},
		"mislabelled":     {post, "application/json", page, int64(len(page)), true},
		"accepts any":     {accepting("*/*"), "text/html", page, -1, true},
		"refuses HTML":    {accepting("application/json, text/html;q=0"), "text/html", page, -1, true},
		"redirected POST": {&http.Request{Method: http.MethodGet, Response: &http.Response{Request: post}}, "text/html", page, -1, true},
		"accepts HTML":    {accepting("application/json, Text/HTML;q=0.9"), "text/html", page, -1, false},
		"GET":             {&http.Request{Method: http.MethodGet}, "text/html", page, -1, false},
		"text as HTML":    {post, "text/html", "ok", 2, false},
		"long JSON":       {post, "text/html", `["` + strings.Repeat("<", 3*maxSniffed) + `"]`, -1, false},
		"stream":          {post, "text/event-stream", page, -1, false},
	} {
		resp := &http.Response{
			StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {c.contentType}}, Request: c.request,
			ContentLength: c.length, Body: io.NopCloser(strings.NewReader(c.body)),
		}
		o, body, isPage := CheckPage(resp)
		if !isPage {
			body, _ = io.ReadAll(resp.Body)
		}
		if isPage != c.isPage || isPage != (o.Kind == handler.Unknown) || string(body) != c.body {
			t.Errorf("%s: page %v, outcome %+v, body %q", name, isPage, o, body)
		}
	}
}
