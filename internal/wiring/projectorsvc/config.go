package projectorsvc

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"time"

	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/process"
)

// Config configures a projector. Start from Defaults.
type Config struct {
	process.Settings
	Listen              string // the address on which the command serves Service.Handler
	Topic, Subscription string
	RetryQueue          string // if empty, dead letters cannot be replayed
	Slots               int

	Lock, SettleTimeout, Grace time.Duration
	KeepReceipts               time.Duration
	// These three durations are used only to check that KeepReceipts is long enough.
	MessageTTL, ReplayAge, WebhookRetry time.Duration

	WebhookSlots int
	WebhookBody  int64               // bytes
	Secrets      map[string][][]byte // by webhook source
}

const day = 24 * time.Hour

// Defaults returns the default configuration, without webhook sources.
func Defaults() Config {
	return Config{
		Settings: process.Defaults("projector"), Listen: "127.0.0.1:8083",
		Topic: inventory.Topic, Subscription: inventory.Subscription, Slots: 8,
		Lock: 5 * time.Minute, SettleTimeout: 10 * time.Second, Grace: 90 * time.Second,
		KeepReceipts: 60 * day, MessageTTL: 14 * day, ReplayAge: 21 * day, WebhookRetry: 3 * day,
		WebhookSlots: 32, WebhookBody: 256 << 10,
	}
}

// Register defines the projector's flags, with the current values as their defaults.
func (c *Config) Register(flags *flag.FlagSet) {
	c.Settings.Register(flags)
	flags.StringVar(&c.Listen, "listen", c.Listen, "listen address for webhooks and health probes; set each webhook secret in a variable named WEBHOOK_SECRET_<SOURCE>")
	flags.StringVar(&c.Topic, "topic", c.Topic, "name of the topic for stock events")
	flags.StringVar(&c.Subscription, "subscription", c.Subscription, "name of the subscription to stock events")
	flags.StringVar(&c.RetryQueue, "retry-queue", c.RetryQueue, "the projector's own queue, to which taskctl replays dead letters (default: none, so they cannot be replayed)")
	flags.IntVar(&c.Slots, "slots", c.Slots, "maximum number of messages, or sessions, that are processed concurrently")
	flags.DurationVar(&c.Lock, "lock", c.Lock, "upper limit for the subscription's lock duration; a shorter one is detected")
	flags.DurationVar(&c.SettleTimeout, "settle-timeout", c.SettleTimeout, "timeout for settling one message")
	flags.DurationVar(&c.Grace, "grace", c.Grace, "maximum time from SIGTERM to exit")
	flags.DurationVar(&c.KeepReceipts, "keep-receipts", c.KeepReceipts, "retention of a receipt")
	flags.DurationVar(&c.MessageTTL, "reservation-ttl", c.MessageTTL, "message time to live of the subscription, used to check -keep-receipts")
	flags.DurationVar(&c.ReplayAge, "reservation-replay-age", c.ReplayAge, "age of the oldest dead letter that an operator may replay, used to check -keep-receipts")
	flags.DurationVar(&c.WebhookRetry, "webhook-retry", c.WebhookRetry, "time for which webhook senders retry, used to check -keep-receipts")
	flags.IntVar(&c.WebhookSlots, "webhook-slots", c.WebhookSlots, "maximum number of concurrent webhooks; further requests get a 503")
	flags.Int64Var(&c.WebhookBody, "webhook-body", c.WebhookBody, "maximum size of a webhook body, in bytes")
}

// Parse reads the projector command's configuration from its arguments and environment.
func Parse(args []string, env process.Environment, stderr io.Writer) (Config, error) {
	c := Defaults()
	flags := flag.NewFlagSet("projector", flag.ContinueOnError)
	flags.SetOutput(stderr)
	c.Register(flags)
	err := c.Parse(flags, args, env, func() (err error) {
		c.Secrets, err = Secrets(env)
		return errors.Join(err, c.check())
	})
	return c, err
}

// check reports every invalid setting.
func (c *Config) check() error {
	var errs []error
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		errs = append(errs, fmt.Errorf("-listen %q: give host:port, for example 127.0.0.1:8083", c.Listen))
	}
	if c.Topic == "" || c.Subscription == "" {
		errs = append(errs, errors.New("-topic and -subscription must not be empty"))
	}
	if c.RetryQueue != "" && (strings.EqualFold(c.RetryQueue, c.Topic) || strings.EqualFold(c.RetryQueue, c.QueueName())) {
		errs = append(errs, fmt.Errorf("-retry-queue %s is the topic or the task queue: name a queue that only the projector reads", c.RetryQueue))
	}
	for _, n := range []struct {
		flag  string
		value int64
	}{{"slots", int64(c.Slots)}, {"webhook-slots", int64(c.WebhookSlots)}, {"webhook-body", c.WebhookBody}} {
		if n.value < 1 {
			errs = append(errs, fmt.Errorf("-%s %d: must be at least 1", n.flag, n.value))
		}
	}
	if c.WebhookBody > maxWebhookBody {
		errs = append(errs, fmt.Errorf("-webhook-body %d: must be at most %d, because a Cosmos DB document is limited to 2 MB", c.WebhookBody, maxWebhookBody))
	}
	for _, d := range []struct {
		flag  string
		value time.Duration
	}{
		{"lock", c.Lock}, {"settle-timeout", c.SettleTimeout}, {"store-timeout", c.StoreLimit}, {"keep-receipts", c.KeepReceipts},
		{"reservation-ttl", c.MessageTTL}, {"reservation-replay-age", c.ReplayAge}, {"webhook-retry", c.WebhookRetry},
	} {
		if d.value <= 0 {
			errs = append(errs, fmt.Errorf("-%s %v: it must be positive", d.flag, d.value))
		}
	}
	violations, _ := constraints.Check(c.constraints())
	return errors.Join(append(errs, constraints.Errors(violations))...)
}

// maxWebhookBody is the largest configurable size limit for a webhook's body. It leaves room for the other fields of
// the Cosmos DB document that stores the body.
const maxWebhookBody = 1 << 20

// constraints returns the settings that a projector can validate, named by their flags.
func (c *Config) constraints() constraints.Settings {
	return constraints.Settings{
		Reservations: constraints.Entity{Lock: constraints.Is("-lock", c.Lock), TTL: constraints.Is("-reservation-ttl", c.MessageTTL)},
		Projector: constraints.Projector{
			Process:      constraints.ProcessFlags(c.StoreLimit, c.SettleTimeout, c.Lock, c.Grace),
			KeepReceipts: constraints.Is("-keep-receipts", c.KeepReceipts),
			ReplayAge:    constraints.Is("-reservation-replay-age", c.ReplayAge),
			WebhookRetry: constraints.Is("-webhook-retry", c.WebhookRetry),
		},
	}
}

// secretVariable is the prefix of the environment variables that hold webhook secrets.
const secretVariable = "WEBHOOK_SECRET_"

// shortestSecret is the minimum length of a webhook secret, in bytes.
const shortestSecret = 16

var sourceName = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)

// Secrets reads the webhook secrets from the environment, by webhook source. For example,
// WEBHOOK_SECRET_BILLING_EU belongs to the source billing-eu. During a rotation, a variable may hold several
// secrets, separated by spaces.
func Secrets(env process.Environment) (map[string][][]byte, error) {
	var errs []error
	found := map[string][][]byte{}
	for _, entry := range env {
		variable, _, _ := strings.Cut(entry, "=")
		name, ok := strings.CutPrefix(variable, secretVariable)
		value := strings.TrimSpace(env.Get(variable))
		if !ok || value == "" {
			continue
		}
		source := strings.ReplaceAll(strings.ToLower(name), "_", "-")
		if !sourceName.MatchString(source) || len(source) > 64 {
			errs = append(errs, fmt.Errorf("%s has an invalid source name: follow %s with 1 to 64 uppercase letters, digits and single underscores", variable, secretVariable))
			continue
		}
		var all [][]byte
		for secret := range strings.FieldsSeq(value) {
			if len(secret) < shortestSecret {
				errs = append(errs, fmt.Errorf("%s has a secret of %d bytes: give at least %d, for example from openssl rand -hex 32", variable, len(secret), shortestSecret))
			}
			errs = append(errs, process.CheckLine(variable, secret))
			all = append(all, []byte(secret))
		}
		found[source] = all
	}
	return found, errors.Join(errs...)
}
