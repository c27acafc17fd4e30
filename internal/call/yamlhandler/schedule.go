package yamlhandler

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

const quoteCron = `put the cron expression in quotes, as in schedule: { cron: "0,30 * * * *", missed: all }`

const chooseMissed = "write missed: all to run every missed time, as a bill needs, or missed: latest to run only the last and skip the others"

type scheduleEntry struct {
	Cron   scalar `yaml:"cron"`
	Zone   scalar `yaml:"zone"`
	Missed scalar `yaml:"missed"`
}

// schedule validates a handler's schedule, and returns nil if it has none. Call it before the handler's expressions are
// compiled, because only those of a scheduled handler can read .due.
func (p *parser) schedule(item *yaml.Node, e *scheduleEntry) *message.Schedule {
	p.zone, p.dueZone = nil, nil
	if e == nil && field(item, "schedule") == nil {
		return nil
	}
	p.zone = time.UTC
	if e == nil || !e.Cron.present() {
		p.errorf(at(item, "schedule", "cron"), "schedule has no cron expression: write schedule: %s", fieldExamples["schedule"])
		return nil
	}
	if splitAtComma(field(item, "schedule")) {
		p.errorf(e.Cron.line, "inside { }, a comma ends a value: %s", quoteCron)
		return nil
	}
	s := new(message.NewSchedule(e.Cron.value, e.Zone.value, e.Missed.value))
	// The expression and the zone are parsed apart, so that each error has its own line.
	if err := cron.Check(e.Cron.value, cron.YAML); err != nil {
		p.errorf(e.Cron.line, "%v", err)
	}
	zone, err := cron.Zone(s.Zone)
	if p.zone = cmp.Or(zone, time.UTC); err != nil {
		p.errorf(e.Zone.line, "%v", err)
	}
	switch s.Missed {
	case message.MissedAll, message.MissedLatest:
	case "":
		p.errorf(at(item, "schedule", "missed"), "schedule.missed is required: %s", chooseMissed)
	default:
		p.errorf(e.Missed.line, "schedule.missed is %q: %s", s.Missed, chooseMissed)
	}
	return s
}

// withDue adds .due to inputs if the current entry has a schedule.
func (p *parser) withDue(inputs jq.Inputs) jq.Inputs {
	if p.zone != nil {
		inputs.Fields = append(slices.Clip(inputs.Fields), "due")
	}
	return inputs
}

// noteDue records whether e reads .due. A handler's input has it only then, so that "json: ." does not send it.
func (p *parser) noteDue(e *jq.Expr) {
	if e.Selects("due") {
		p.dueZone = p.zone
	}
}

// addDue adds the payload's scheduled time to in, in the given zone. It adds nothing if either is missing.
func addDue(in input, payload []byte, zone *time.Location) {
	var occurrence struct{ Due time.Time }
	if zone != nil && json.Unmarshal(payload, &occurrence) == nil && !occurrence.Due.IsZero() {
		in["due"] = occurrence.Due.In(zone).Format(time.RFC3339)
	}
}

// splitAtComma reports whether YAML has read the rest of an unquoted expression as a key, as in { cron: 0,30 * * * * }.
func splitAtComma(schedule *yaml.Node) bool {
	expression := field(schedule, "cron")
	if expression == nil || expression.Style != 0 || schedule.Style != yaml.FlowStyle {
		return false
	}
	for i := 1; i+2 < len(schedule.Content); i += 2 {
		if schedule.Content[i] == expression {
			return schedule.Content[i+2].ShortTag() == "!!null"
		}
	}
	return false
}
