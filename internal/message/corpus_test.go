package message_test

import (
	"bufio"
	"os"
	"strconv"
	"strings"
	"testing"

	"oneeffect/internal/message"
)

// Each line of the corpus has a JSON text and its canonical form or, if the text must be rejected (message/M3), the
// cause.
func TestCanonical_MatchesCorpus(t *testing.T) {
	file, err := os.Open("testdata/payloads.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	accepted, rejected := 0, 0
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		line := lines.Text()
		if line == "" || line[0] == '#' {
			continue
		}
		quoted, expected, _ := strings.Cut(line, "\t")
		text, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("%s: %v", quoted, err)
		}
		got, err := message.Canonical([]byte(text))
		if cause, invalid := strings.CutPrefix(expected, "!"); invalid {
			rejected++
			if err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%s became %s, %v: want it rejected with %q", quoted, got, err, cause)
			}
			continue
		}
		accepted++
		want, err2 := strconv.Unquote(expected)
		if err != nil || err2 != nil || string(got) != want {
			t.Errorf("%s became %s, %v: want %s", quoted, got, err, expected)
		}
	}
	if err := lines.Err(); err != nil || accepted < 20 || rejected < 25 {
		t.Errorf("%d accepted and %d rejected, %v: the corpus is incomplete", accepted, rejected, err)
	}
}

// Canonical rejects JSON that is nested too deeply, because parsers differ in the depth that they accept (message/M3).
func TestCanonical_LimitsNesting(t *testing.T) {
	const deep = 10_001 // one level more than the JSON decoder allows
	if _, err := message.Canonical([]byte(strings.Repeat("[", deep) + strings.Repeat("]", deep))); err == nil {
		t.Errorf("%d nested arrays are accepted", deep)
	}
	if _, err := message.Canonical([]byte(strings.Repeat("[", 1000) + strings.Repeat("]", 1000))); err != nil {
		t.Error(err)
	}
}
