package cosmos_test

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

func FuzzPayload_SurvivesTheStore(f *testing.F) {
	for _, seed := range []string{
		`10.50`, `null`, `[1,-0,2,1.0,1E+2,3,0.1234567890123456789012,1e-400]`,
		`{"1.0":"2.50 \\\" 3.0\\","t":true,"n":[18446744073709551615,-9223372036854775808],"e":"\u0041\/"}`,
	} {
		f.Add(seed, false)
		f.Add(seed, true)
	}
	f.Fuzz(func(t *testing.T, payload string, large bool) {
		if large {
			payload = `["` + strings.Repeat("x", 9000) + `",` + payload + `]`
		}
		var value any
		if json.Unmarshal([]byte(payload), &value) != nil || strings.Count(payload, "[")+strings.Count(payload, "{") > 100 {
			return // the API would reject this payload
		}
		w := newWorld(t)
		e := execution.New("e1", "t", jsontext.Value(payload), "sha256:00", time.Now().UTC())
		if _, err := w.db.Executions().Create(t.Context(), e); err != nil {
			t.Fatal(err)
		}
		first, err1 := e.Task(1, "").Message("e1", e.CreatedAt)
		again, err2 := w.load("e1").Execution.Task(1, "").Message("e1", e.CreatedAt)
		if err1 != nil || err2 != nil || string(first.Body) != string(again.Body) {
			t.Errorf("first %s (%v)\nagain %s (%v)", first.Body, err1, again.Body, err2)
		}
	})
}

// Database format 1 stores a large payload, and the results of any number of children, in the execution's own document.
func TestFormat1_ExecutionsInOneDocumentStillOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for id, file := range map[string]string{"e1": "format1-fan-out.json", "e2": "format1-large-payload.json"} {
			document, err := os.ReadFile("testdata/" + file)
			w.Must(err)
			_, err = w.sdk("executions").CreateItem(t.Context(), azcosmos.NewPartitionKeyString(id), document, nil)
			w.Must(err)
		}
		joined, note, _ := execution.FirstJoin("e1", execution.Child{ExecutionID: "e1:11", Status: execution.Completed, Run: 1}, time.Now().UTC())
		_, err := w.db.Executions().Join(t.Context(), "e1", joined, note)
		w.Must(err)
		payload, last := fmt.Sprintf(`[10.50,%q]`, strings.Repeat("x", 8200)), w.load("e1").Execution.Children[11]
		if last.Status != execution.Completed || string(last.Payload) != payload {
			t.Errorf("the last child is %s, with the payload %.20s", last.Status, string(last.Payload))
		}
		if got := string(w.load("e2").Execution.Payload); got != payload {
			t.Errorf("the payload is %.20s", got)
		}
	})
}

func TestSeparatePayload_Retention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		w := newWorld(t)
		create := func(letter string) (execution.ETag, error) {
			return w.db.Executions().Create(t.Context(), execution.New("e1", "t", fmt.Appendf(nil, "%q", strings.Repeat(letter, 9000)), "", time.Now().UTC()))
		}
		want := func(prefix string) {
			t.Helper()
			if got := string(w.load("e1").Execution.Payload); !strings.HasPrefix(got, prefix) {
				t.Errorf("payload %.10s, want %s", got, prefix)
			}
		}
		if _, err := create("a"); err != nil {
			t.Fatal(err)
		}
		_, err := create("b")
		wantError(t, err, message.ErrExists)
		want(`"a`)
		time.Sleep(91 * day) // the execution has expired, its payload has not
		etag, err := create("c")
		if time.Sleep(30 * day); err == nil {
			_, err = w.db.Executions().Change(t.Context(), "e1", failing, etag)
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(80 * day)
		want(`"c`)
		time.Sleep(5 * day)
		want("null")
	})
}

func TestLoadLatest_FindsWhatAnotherProcessJustCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if err := w.Hub.SetLag("executions", control.Lag{Commits: 10}); err != nil {
			t.Fatal(err)
		}
		etag, other := w.create("e1"), w.open(nil).Executions()
		_, err := other.Load(t.Context(), "e1")
		wantError(t, err, message.ErrNotFound)
		if found, err := other.LoadLatest(t.Context(), "e1"); err != nil || found.ETag != etag {
			t.Errorf("ETag %s (%v), want %s", found.ETag, err, etag)
		}
		_, err = other.LoadLatest(t.Context(), "e2")
		wantError(t, err, message.ErrNotFound)
	})
}
