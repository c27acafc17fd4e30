package yamlhandler

import (
	"cmp"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

const quoteCron = `put the cron expression in quotes, as in schedule: { cron: "0,30 * * * *" }`

type scheduleEntry struct {
	Cron   scalar `yaml:"cron"`
	Zone   scalar `yaml:"zone"`
	Missed scalar `yaml:"missed"`
}

// schedule validates a handler's schedule, and returns nil if it has none.
func (p *parser) schedule(item *yaml.Node, e *scheduleEntry) *message.Schedule {
	if e == nil && field(item, "schedule") == nil {
		return nil
	}
	if e == nil || !e.Cron.present() {
		p.errorf(at(item, "schedule", "cron"), "schedule has no cron expression: write schedule: %s", fieldExamples["schedule"])
		return nil
	}
	if splitAtComma(field(item, "schedule")) {
		p.errorf(e.Cron.line, "inside { }, a comma ends a value: %s", quoteCron)
		return nil
	}
	s := &message.Schedule{Cron: e.Cron.value, Zone: cmp.Or(e.Zone.value, "UTC"), Missed: cmp.Or(e.Missed.value, message.MissedLatest)}
	// The expression and the zone are parsed apart, so that each error has its own line.
	warning, err := cron.Review(s.Cron, s.Zone, cron.YAML)
	if err != nil {
		p.errorf(e.Cron.line, "%v", err)
	} else if warning != "" {
		p.warnf(e.Cron.line, "%s", warning)
	}
	if _, err := cron.Parse("@daily", s.Zone); err != nil {
		p.errorf(e.Zone.line, "%v", err)
	}
	if s.Missed != message.MissedAll && s.Missed != message.MissedLatest {
		p.errorf(e.Missed.line, "schedule.missed is %q: write all to run every missed time, or latest to run only the last", s.Missed)
	}
	return s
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
