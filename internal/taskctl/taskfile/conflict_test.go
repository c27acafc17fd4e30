package taskfile

import (
	"strconv"
	"strings"
	"testing"

	"oneeffect/client"
	"oneeffect/test/support/prose"
)

func TestRows_FindsRowsWithOneKeyAndOtherValues(t *testing.T) {
	const first = `{"executionId":"a","type":"t","payload":{"n":1,"m":9007199254740993}}`
	for _, test := range []struct {
		first, second string
		conflict      bool
	}{
		{first, first, false},
		{first, `{"executionId":"a", "type":"t","payload":{"m":9007199254740993, "n":1.0}}`, false},
		{first, `{"idempotencyKey":"a","type":"t"}`, false},
		{first, `{"executionId":"a","idempotencyKey":"k","type":"t"}`, true},
		{first, strings.Replace(first, "993", "992", 1), true},
		{first, strings.Replace(first, `"t"`, `"u"`, 1), true},
		{first, `{"runAt":"2030-01-01T00:00:00Z",` + first[1:], true},
		{`{"type":"t","payload":1}`, `{"type":"t","payload":2}`, false},
		{`{"idempotencyKey":7,"type":"t"}`, `{"idempotencyKey":"7","type":"t","payload":{}}`, false},
		{`{"idempotencyKey":7,"type":"t"}`, `{"idempotencyKey":"\"7\"","type":"u"}`, true},
		{`{"idempotencyKey":7,"tasks":[{"type":"t"}]}`, `{"idempotencyKey":7,"tasks":[{"type":"u"}]}`, true},
	} {
		got, err := rows("["+test.first+",\n"+test.second+"]", Options{})
		if (err != nil) != test.conflict || err != nil && (len(got) > 0 || !prose.Names(err.Error(), "line 2 & line 1")) {
			t.Errorf("an array with %s: got %q, %v", test.second, got, err)
		}
		got, err = rows(test.first+"\n"+test.second+"\n"+test.first, Options{})
		if err != nil || len(got) != 3 || got[0] != got[2] || prose.Names(got[1], "line 1") != test.conflict {
			t.Errorf("lines with %s: got %q, %v", test.second, got, err)
		}
	}
	got, err := rows("o,v\n1,a\n1,a\n2,b\n1,c\n", Options{Type: "t", KeyColumn: "o"})
	if len(got) > 0 || err == nil || !prose.Names(err.Error(), `line 5 & "1" & line 2`) {
		t.Errorf("CSV: got %q, %v", got, err)
	}
}

func TestConflicts_RemembersALimitedNumberOfKeys(t *testing.T) {
	const limit = 10
	seen := newConflicts(limit)
	row := func(line int, taskType string) Row {
		return Row{Line: line, Submission: client.Submission{ExecutionID: strconv.Itoa(line), Type: taskType}}
	}
	for line := 1; line < 10*limit; line++ {
		if seen.check(row(line, "t")) != nil || seen.check(row(max(line-limit, 1), "u")) == nil || len(seen.recent)+len(seen.older) > 2*limit {
			t.Fatalf("at line %d: %+v", line, seen)
		}
	}
}
