package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const batchLines = 1000

// upload submits JSON Lines, holding one batch in memory.
type upload struct {
	Created  int `json:"created"`
	Existing int `json:"existing"`
	Rejected int `json:"rejected"`

	app      *app
	progress *progress
	scope    string // part of the derived keys
	runAt    time.Time
	byText   int // lines that exist under the key of an earlier taskctl

	source     io.Reader
	read, size int64 // size is 0 for a pipe

	batch      []client.Submission
	lines      []int
	batchBytes int
}

func (a *app) submitFile(ctx context.Context, path string, stdin io.Reader, scope string, runAt time.Time) error {
	u := &upload{app: a, progress: a.progress(), scope: scope, runAt: runAt, source: stdin}
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return command.FileError(err)
		}
		defer f.Close()
		u.source = f
		if info, err := f.Stat(); err == nil {
			u.size = info.Size()
		}
	}
	err := u.run(ctx)
	u.progress.clear()
	if u.byText > 0 {
		fmt.Fprintf(a.Stderr, "warning: an earlier taskctl submitted %d of these lines and identified them by their text; remove them or keep their text, because a reformatted one may run again\n", u.byText)
	}
	if err == nil && u.Rejected > 0 {
		err = command.Failed(errors.New("some lines were rejected"), "fix those lines and run the same command again, as the same user; a line with unchanged values is not submitted twice")
	}
	return errors.Join(err, a.Print(u, nil, [][]string{{fmt.Sprintf("submit: %d created, %d existing, %d rejected", u.Created, u.Existing, u.Rejected)}}))
}

// Read counts bytes for the progress bar.
func (u *upload) Read(p []byte) (int, error) {
	n, err := u.source.Read(p)
	u.read += int64(n)
	return n, err
}

// lineEnds turns CR into LF, and CRLF into LF and a space.
type lineEnds struct {
	io.Reader
	afterCR bool
}

func (l *lineEnds) Read(p []byte) (int, error) {
	n, err := l.Reader.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		} else if c == '\n' && l.afterCR {
			p[i] = ' '
		}
		l.afterCR = c == '\r'
	}
	return n, err
}

func (u *upload) run(ctx context.Context) error {
	r := bufio.NewReaderSize(&lineEnds{Reader: transform.NewReader(u, unicode.BOMOverride(transform.Nop))}, maxPayload)
	for number := 1; ; number++ {
		text, err := r.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			u.reject(number, errors.New("longer than 1 MiB: write one JSON object per line"))
			for text = nil; errors.Is(err, bufio.ErrBufferFull); {
				_, err = r.ReadSlice('\n')
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return command.FileError(err)
		}
		if text = bytes.TrimSpace(bytes.TrimPrefix(bytes.TrimSpace(text), []byte("\ufeff"))); len(text) > 0 {
			u.add(number, text)
		}
		if err != nil {
			return u.flush(ctx)
		}
		if len(u.batch) == batchLines || u.batchBytes >= maxPayload {
			if err := u.flush(ctx); err != nil {
				return err
			}
		}
	}
}

func (u *upload) add(number int, text []byte) {
	var s client.Submission
	err := json.Unmarshal(text, &s, json.RejectUnknownMembers(true))
	if err == nil && s.ExecutionID == "" && s.IdempotencyKey == "" {
		s.IdempotencyKey, s.PreviousKeys, err = rowKeys(u.scope, text, s)
	}
	if err != nil {
		u.reject(number, err)
		return
	}
	if s.RunAt.IsZero() {
		s.RunAt = u.runAt
	}
	u.batch, u.lines, u.batchBytes = append(u.batch, s), append(u.lines, number), u.batchBytes+len(text)
}

func (u *upload) reject(number int, err error) {
	u.Rejected++
	u.report(number, err.Error())
}

func (u *upload) report(number int, text string) {
	u.progress.clear()
	fmt.Fprintf(u.app.Stderr, "line %d: %s\n", number, plain(text))
}

// flush submits the batch, and retries throttled items as long as some get through.
func (u *upload) flush(ctx context.Context) error {
	for stalled := 0; len(u.batch) > 0; {
		results, err := u.app.bulkAPI.SubmitBatch(ctx, u.batch)
		if err != nil {
			return u.app.apiError(err)
		}
		outdated := slices.ContainsFunc(results, rejectsPreviousKeys)
		busy := u.record(results)
		if outdated {
			return command.Failed(errors.New("the orchestrator is older than this taskctl, and cannot check whether these lines were submitted before"), "finish upgrading the orchestrator, then run the same command again")
		}
		if busy == nil {
			break
		}
		if stalled++; len(u.batch) < len(results) {
			stalled = 0
		}
		if stalled == maxTries || message.Pause(ctx, time.Second) != nil {
			return u.app.apiError(busy)
		}
	}
	u.batchBytes = 0
	bar := ""
	if u.size > 0 {
		bar = fmt.Sprintf("[%-30s] ", strings.Repeat("=", int(min(30, 30*u.read/u.size))))
	}
	u.progress.update("%s%d submitted", bar, u.Created+u.Existing)
	return nil
}

// record counts the results. Items to retry stay in the batch, and busy is their error.
func (u *upload) record(results []client.BatchResult) (busy error) {
	kept := 0
	for i, r := range results {
		switch {
		case r.Problem != nil && errors.Is(r.Problem, client.ErrUnavailable):
			u.batch[kept], u.lines[kept], busy = u.batch[i], u.lines[i], r.Problem
			kept++
		case rejectsPreviousKeys(r):
			u.Rejected++
		case r.Problem != nil:
			u.reject(u.lines[i], r.Problem)
		case r.Status == http.StatusCreated:
			u.Created++
		default:
			u.Existing++
		}
		if r.PreviousKey != "" {
			u.byText++
		}
		if r.Warning != "" {
			u.report(u.lines[i], "warning: "+r.Warning)
		}
	}
	u.batch, u.lines = u.batch[:kept], u.lines[:kept]
	return busy
}

func rejectsPreviousKeys(r client.BatchResult) bool {
	return r.Problem != nil && strings.Contains(r.Problem.Error(), `unknown field "previousKeys"`)
}
