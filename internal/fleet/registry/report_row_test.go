package registry

import (
	"encoding/json/v2"
	"reflect"
	"testing"
)

// Every field of Setup and Build, including any added later, must appear in the worker's row of the report.
func TestRow_HasEveryFieldOfSetupAndBuild(t *testing.T) {
	var registered struct {
		Setup
		Build
	}
	for _, part := range reflect.ValueOf(&registered).Elem().Fields() {
		for f, v := range part.Fields() {
			texts := map[reflect.Kind][]string{
				reflect.String: {`"` + f.Name + `"`}, reflect.Bool: {"true"}, reflect.Int: {"4"}, reflect.Map: {`{"t":3}`, `{"t":"v"}`, `{"t":{"cron":"c"}}`}, reflect.Slice: {`["t"]`, `[{"container":"c"}]`},
			}
			for _, text := range texts[v.Kind()] {
				if json.Unmarshal([]byte(text), v.Addr().Interface()) == nil {
					break
				}
			}
			if v.IsZero() {
				t.Fatalf("the test cannot set %s", f.Name)
			}
		}
	}
	text, err := json.Marshal(Worker{Build: registered.Build}.Row(registered.Setup, StateLive))
	reported := registered
	reported.Setup, reported.Build = Setup{}, Build{}
	if err != nil || json.Unmarshal(text, &reported) != nil || !reflect.DeepEqual(reported, registered) {
		t.Errorf("the row is %s, %v; want all of %+v", text, err, registered)
	}
}
