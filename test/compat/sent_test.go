package compat

import (
	"encoding/json"
	"strings"

	"oneeffect/client"
)

// wantReceivedKeys checks that the downstream has received every idempotency key that an execution shows,
// whichever releases wrote its claim. It returns the number of keys. It assumes that a step's name is its URL
// path.
func (s *system) wantReceivedKeys(api, id string) (keys int) {
	s.t.Helper()
	var e client.Execution
	must(s.t, json.Unmarshal([]byte(s.want(200, api, "GET /v1/executions/"+id, "")), &e))
	for _, sent := range e.Sent {
		if sent.Key != "" {
			s.wantSent(strings.ReplaceAll(sent.Step, "undo-pay", "refund")+"/"+id, sent.Key+" ")
			keys++
		}
	}
	return keys
}
