package library_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
)

type (
	plainTotal struct{ Total int }

	// clearedTotal has a field of each kind that its JSON can lack although the struct has it.
	clearedTotal struct {
		plainTotal
		Points  int      `json:"POINTS,omitzero"`
		Address *address `json:"home,omitempty"`
		Note    string   `json:"-"`
	}
	address struct{ City string }

	marshalledTotal struct{ Total int }
)

func (m *marshalledTotal) MarshalJSON() ([]byte, error) { return json.Marshal(plainTotal(*m)) }

func projecting[S any](apply func(S, int) S) func(*oneeffect.Worker) {
	return func(w *oneeffect.Worker) {
		oneeffect.Project(w, totals, func(state S, n int) (S, error) { return apply(state, n), nil })
	}
}

func TestProject_KeepsFieldsThatItsStructLacks(t *testing.T) {
	const others = `"Note":"<a>","home":{"City":"Oslo","Zip":1},"points":7`
	for name, test := range map[string]struct {
		register func(*oneeffect.Worker)
		want     string
	}{
		"struct":       {projecting(func(s plainTotal, n int) plainTotal { return plainTotal{s.Total + n} }), `{"Total":6,` + others + `}`},
		"pointer":      {projecting(func(s *plainTotal, n int) *plainTotal { return &plainTotal{s.Total + n} }), `{"Total":6,` + others + `}`},
		"empty struct": {projecting(func(s struct{}, _ int) struct{} { return s }), `{"Total":1,` + others + `}`},
		"sending": {func(w *oneeffect.Worker) {
			oneeffect.ProjectAndSend(w, totals, func(s plainTotal, n int) (plainTotal, []oneeffect.Outgoing, error) {
				return plainTotal{s.Total + n}, nil, nil
			})
		}, `{"Total":6,` + others + `}`},
		"cleared fields": {projecting(func(s clearedTotal, n int) clearedTotal { return clearedTotal{plainTotal: plainTotal{s.Total + n}} }), `{"Total":6,"Note":"<a>"}`},
		"map":            {projecting(func(_ map[string]any, n int) map[string]any { return map[string]any{"Total": n} }), `{"Total":5}`},
		"marshaller":     {projecting(func(s marshalledTotal, n int) marshalledTotal { return marshalledTotal{s.Total + n} }), `{"Total":6}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inRelayWorld(t, test.register, func(w *relayWorld) {
				container, err := w.CosmosSDK("test").NewContainer("oneeffect", "totals")
				w.Must(err)
				_, err = container.CreateItem(w.Context(), azcosmos.NewPartitionKeyString("s"), []byte(`{"id":"item","shop":"s","state":{"Total":1,`+others+`}}`), nil)
				w.Must(err)
				w.produce("m1", "5")
				time.Sleep(time.Second)
				if got, want := w.sorted(w.query(queryState)), w.sorted("["+test.want+"]"); got != want || !strings.Contains(w.query("SELECT VALUE c.id FROM c"), `"r:`) {
					w.t.Errorf("got %s, want %s and a receipt", got, want)
				}
			})
		})
	}
}

// sorted returns JSON with the fields of its objects in alphabetical order.
func (w *relayWorld) sorted(text string) string {
	var value any
	w.Must(json.Unmarshal([]byte(text), &value))
	encoded, err := json.Marshal(value)
	w.Must(err)
	return string(encoded)
}
