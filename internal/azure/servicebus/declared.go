package servicebus

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/tidwall/jsonc"

	"oneeffect/internal/message"
)

// maxDeclaration limits the size of a configuration file.
const maxDeclaration = 4 << 20

// Declared reads the entities of a configuration file for Microsoft's emulator. The keys are
// queue names and "topic/subscription". Omitted settings are zero.
func Declared(from io.Reader) (map[string]Entity, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxDeclaration+1))
	if err != nil {
		return nil, fmt.Errorf("read entities: %w", err)
	}
	if len(text) > maxDeclaration {
		return nil, fmt.Errorf("read entities: the file is larger than %d bytes", maxDeclaration)
	}
	var file struct {
		UserConfig struct {
			Namespaces []struct {
				Queues []declaration
				Topics []struct {
					declaration
					Subscriptions []declaration
				}
			}
		}
	}
	if err := json.Unmarshal(jsonc.ToJSON(message.UTF8(text)), &file); err != nil {
		return nil, fmt.Errorf("read entities: %w", err)
	}
	entities := map[string]Entity{}
	var errs []error
	for _, n := range file.UserConfig.Namespaces {
		for _, q := range n.Queues {
			entities[q.Name] = q.entity(q.Name, &errs)
		}
		for _, t := range n.Topics {
			parent := t.entity(t.Name, &errs)
			for _, s := range t.Subscriptions {
				e := s.entity(t.Name+"/"+s.Name, &errs)
				e.TTL = shorter(e.TTL, parent.TTL)
				e.DetectsDuplicates, e.DuplicateWindow = parent.DetectsDuplicates, parent.DuplicateWindow
				entities[e.Name] = e
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("read entities: %w", err)
	}
	return entities, nil
}

// shorter returns the shorter of two durations, where zero means unset.
func shorter(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// declaration is a queue, topic or subscription in a configuration file for Microsoft's Service Bus emulator.
type declaration struct {
	Name       string
	Properties struct {
		LockDuration, DefaultMessageTimeToLive, DuplicateDetectionHistoryTimeWindow *string
		ForwardTo, ForwardDeadLetteredMessagesTo                                    string
		MaxDeliveryCount                                                            int
		DeadLetteringOnMessageExpiration, RequiresDuplicateDetection                bool
		RequiresSession                                                             bool
	}
}

func (d declaration) entity(name string, errs *[]error) Entity {
	p := d.Properties
	parse := func(field string, text *string) time.Duration {
		var invalid []error
		value := parseDuration(text, &invalid)
		if len(invalid) > 0 {
			*errs = append(*errs, fmt.Errorf("%s of %q: %q is not an ISO 8601 duration such as PT5M", field, name, *text))
		}
		return value
	}
	return Entity{
		Name: name, Lock: parse("LockDuration", p.LockDuration), MaxDelivery: p.MaxDeliveryCount, TTL: parse("DefaultMessageTimeToLive", p.DefaultMessageTimeToLive),
		DeadLetterExpired: p.DeadLetteringOnMessageExpiration, DetectsDuplicates: p.RequiresDuplicateDetection,
		DuplicateWindow: parse("DuplicateDetectionHistoryTimeWindow", p.DuplicateDetectionHistoryTimeWindow), RequiresSession: p.RequiresSession, Forwards: p.ForwardTo != "",
		ForwardsDead: p.ForwardDeadLetteredMessagesTo != "",
	}
}
