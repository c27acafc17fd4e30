package workersvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/azure/watchdog"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const (
	maxDestinations = 64
	// sendCheckTimeout limits each of the two phases in which the worker checks its -send-to entities: attaching the
	// sender links, and closing their connection. The check can therefore delay the renewal of the worker's
	// registration by twice this time.
	sendCheckTimeout = 7 * time.Second
	maxCauseBytes    = 300
)

var (
	entityName = regexp.MustCompile(`^[\w./-]{1,260}$`)
	kindPrefix = regexp.MustCompile(`(?i)^(queues|topics)/`)
)

// destinations returns the queues and topics that -send-to lists, sorted. A name may also be written as in the
// deployment templates: queues/NAME or topics/NAME, with ~ for a / within the name.
func (c *Config) destinations() (names []string) {
	for name := range strings.SplitSeq(c.SendTo, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, strings.ReplaceAll(kindPrefix.ReplaceAllString(name, ""), "~", "/"))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkedDestinations returns the entities of -send-to and -events-topic, sorted. A worker that cannot publish its
// events settles no message.
func (c *Config) checkedDestinations() []string {
	names := c.destinations()
	if c.EventsTopic != "" && !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, c.EventsTopic) }) {
		names = append(names, c.EventsTopic)
		slices.Sort(names)
	}
	return names
}

func (c *Config) validateDestinations() (err error) {
	names := c.destinations()
	if len(names) > maxDestinations {
		return fmt.Errorf("-send-to has %d names: list at most %d", len(names), maxDestinations)
	}
	for _, name := range names {
		if !entityName.MatchString(name) {
			err = errors.Join(err, fmt.Errorf("-send-to: %q is not the name of a queue or topic: separate the names by commas", name))
		}
	}
	return err
}

// sendChecker finds out whether the worker may send to its destinations. taskctl doctor cannot,
// because it runs with the operator's identity.
type sendChecker struct {
	broker servicebus.Options
	names  []string
	log    *slog.Logger
	warned map[string]bool // the destinations that were warned about; an entry is removed once a link to it attaches
}

func (s *Service) wireSendCheck() (err error) {
	c := sendChecker{names: s.cfg.checkedDestinations(), log: s.deps.Log, warned: map[string]bool{}}
	if len(c.names) > 0 {
		c.broker, err = s.cfg.BrokerOptionsWith(s.deps)
		s.health.CheckSend = c.check
	}
	return err
}

func (c *sendChecker) check(ctx context.Context) *registry.SendCheck {
	var result registry.SendCheck
	for i, err := range c.attachAll(ctx) {
		switch name := c.names[i]; {
		case err == nil:
			delete(c.warned, name)
		case servicebus.Rejected(err):
			result.Rejected = append(result.Rejected, name)
			result.Cause = cmp.Or(result.Cause, message.Clip(err.Error(), maxCauseBytes))
			if !c.warned[name] {
				c.log.LogAttrs(ctx, slog.LevelWarn, "cannot send to a destination", slog.String("entity", name), slog.String("remedy", registry.SendRemedy), slog.Any("err", err))
			}
			c.warned[name] = true
		default:
			result.Unknown = append(result.Unknown, name)
			c.log.LogAttrs(ctx, slog.LevelDebug, "destination not checked", slog.String("entity", name), slog.Any("err", err))
		}
	}
	return &result
}

// attachAll attaches a sender link to each destination, and sends nothing. It does not use the worker's own client,
// because a link that keeps failing would make that client replace its connection.
func (c *sendChecker) attachAll(ctx context.Context) []error {
	client, err := servicebus.Dial(c.broker)
	if err != nil {
		return slices.Repeat([]error{err}, len(c.names))
	}
	errs := make([]error, len(c.names))
	var attaching sync.WaitGroup
	for i, name := range c.names {
		attaching.Go(func() { errs[i] = probeSend(ctx, client, name) })
	}
	attaching.Wait()
	watchdog.CloseWithin(ctx, sendCheckTimeout, client)
	return errs
}
