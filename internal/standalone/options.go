package standalone

import (
	"errors"
	"fmt"
	"strings"
)

// Source identifies the entities of a standalone worker.
type Source struct {
	Queue               string
	Topic, Subscription string
	RetryQueue          string
}

// Entity returns the path of the queue or subscription.
func (s Source) Entity() string {
	if s.Topic == "" {
		return s.Queue
	}
	return s.Topic + "/subscriptions/" + s.Subscription
}

// Consumer returns the default consumer name. Entity names are case-insensitive.
func (s Source) Consumer() string { return strings.ToLower(s.Entity()) }

// Validate checks that s names one queue or one subscription.
func (s Source) Validate() error {
	switch {
	case (s.Topic == "") != (s.Subscription == ""):
		return errors.New("-topic and -subscription must be set together")
	case (s.Queue == "") == (s.Topic == ""):
		return errors.New("standalone mode needs one source: set either -queue, or -topic and -subscription")
	case strings.EqualFold(s.RetryQueue, s.Queue+s.Topic):
		return fmt.Errorf("-retry-queue %s is the source itself: name a separate queue, or omit the flag", s.RetryQueue)
	}
	return nil
}

// Options specify how messages are read.
type Options struct {
	Format      string
	Key         string // jq expression; empty: the format's default key
	KeyFunc     func(Message) (string, error)
	Type        string // handler for every message; empty: by the message's type
	Consumer    string // scope of the claim ids
	Projections []Projection
}

// Enabled reports whether the options select standalone mode.
func (o Options) Enabled() bool { return o.Format != "" && o.Format != FormatTask }
