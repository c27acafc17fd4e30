package servicebus

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"
	"unicode/utf8"

	"github.com/tidwall/jsonc"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"oneeffect/emulator/servicebus/broker"
)

const (
	// DefaultKeyName is the name of the shared access key in the connection strings of every Service Bus emulator.
	DefaultKeyName = "RootManageSharedAccessKey"
	// DefaultKey is the publicly known key for DefaultKeyName. It grants all rights.
	DefaultKey = "SAS_KEY_VALUE"

	// maxConfig limits the size of a configuration file. Any configuration that fits the official emulator's limits
	// is far smaller.
	maxConfig = 4 << 20
)

// Config specifies a server's entities, keys and logger.
type Config struct {
	// Name is the namespace name used in error messages.
	Name string
	// MessagingSKU is the tier of the service: Standard, Premium or AnyTier; empty means Standard.
	MessagingSKU string
	// Namespace describes the queues, topics and subscriptions.
	Namespace broker.Config
	// Keys maps a shared access key name to its key. Empty means the emulators' well-known one, with all rights.
	Keys map[string]Key
	// TokenCheck validates a JSON web token for an audience and returns its expiry time. A valid token grants all
	// rights. If nil, all JSON web tokens are rejected.
	TokenCheck func(token, audience string) (expires time.Time, err error)
	// Pace is the minimum time between deliveries on a link. Set it for a client that assumes that messages arrive no
	// faster than over a real network. Zero disables pacing.
	Pace time.Duration
	// Credits is the number of throttling credits that the namespace may spend per second, such as
	// [StandardCredits]. Zero disables throttling.
	Credits int
	// Data is the directory for persistent data. If empty, data is stored only in memory. An entity's persisted
	// settings take precedence over its entry in the Namespace field, unless that entry has changed since the directory
	// was last used.
	Data string
	// Log receives operational messages. If nil, they are discarded.
	Log *slog.Logger
	// Beyond lists the settings in the configuration file, with their paths, that exceed the limits of Microsoft's
	// emulator. ReadConfig fills it in. This emulator accepts them; Microsoft's would reject the file.
	Beyond []string
	// Microsoft applies the quotas of Microsoft's emulator, and omits message counts as it does. Beyond must be empty.
	Microsoft bool
	// Databases is the Cosmos section of the configuration file. It maps a database's name to the JSON definitions of
	// its containers. The Service Bus emulator ignores it: pass it to the Cosmos DB emulator's Server.Declare.
	Databases map[string][]string
}

// ReadConfig parses the official emulator's Config.json. It allows comments and trailing commas, and a byte order
// mark selects UTF-8 or UTF-16. It reports all validation errors together, each with its path. For testing, it
// accepts shorter locks and TTLs and higher counts than the official emulator, and lists them in Config.Beyond.
func ReadConfig(r io.Reader) (Config, error) {
	r = transform.NewReader(r, unicode.BOMOverride(transform.Nop))
	text, err := io.ReadAll(io.LimitReader(r, maxConfig+1))
	if err != nil {
		return Config{}, fmt.Errorf("read configuration: %w", err)
	}
	if len(text) > maxConfig {
		return Config{}, fmt.Errorf("read configuration: larger than %d bytes", maxConfig)
	}
	var document any
	if err := json.Unmarshal(jsonc.ToJSON(text), &document); err != nil {
		return Config{}, fmt.Errorf("parse configuration: %w", locate(text, err))
	}
	var w walk
	c := w.config(node{value: document})
	w.checkForwarding()
	if len(w.mistakes) > 0 {
		return Config{}, fmt.Errorf("configuration: %w", errors.Join(w.mistakes...))
	}
	c.Beyond = w.beyond
	return c, nil
}

// locate replaces the byte offset in a JSON syntax error with a line and a column, and names a wrong encoding.
func locate(text []byte, err error) error {
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return err
	}
	offset := min(int(syntax.ByteOffset), len(text))
	before, cause := text[:offset], syntax.Err
	if c, size := utf8.DecodeRune(text[offset:]); size == 1 && (c == utf8.RuneError || c == 0) {
		cause = errors.New("the text is not UTF-8, but another encoding such as Windows-1252: save the file as UTF-8")
	}
	column := 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
	return fmt.Errorf("line %d, column %d: %w", 1+bytes.Count(before, []byte("\n")), column, cause)
}

// config reads the whole document.
func (w *walk) config(root node) Config {
	var c Config
	cosmos := func(n node) { c.Databases = w.databases(n) }
	w.members(root, members{"Cosmos": cosmos, "UserConfig": func(n node) {
		w.members(n, members{
			"Namespaces": func(n node) {
				list := w.list(n, 1)
				if len(list) != 1 {
					w.mistake(n, "must contain exactly one namespace, has %d", len(list))
				}
				for _, n := range list {
					w.namespace(n, &c)
				}
			},
			"Logging": func(n node) {
				w.members(n, members{"Type": func(n node) {
					w.oneOf(n, "File", "Console", "File,Console", "Console,File")
				}}, "Type")
			},
		}, "Namespaces", "Logging")
	}}, "UserConfig")
	return c
}

func (w *walk) namespace(n node, c *Config) {
	// As in Azure, a queue and a topic cannot share a name, and names are case-insensitive.
	w.entities = make(map[string]string)
	w.members(n, members{
		"Name": func(n node) {
			if c.Name = w.name(n); c.Name != officialName {
				w.exceeds(n, "is %q; the official emulator accepts only %s", c.Name, officialName)
			}
		},
		"Queues": func(n node) {
			for _, n := range w.list(n, officialEntities) {
				q := w.queue(n)
				w.unique(n, w.entities, q.Name)
				c.Namespace.Queues = append(c.Namespace.Queues, q)
			}
		},
		"Topics": func(n node) {
			for _, n := range w.list(n, officialEntities) {
				t := w.topic(n)
				w.unique(n, w.entities, t.Name)
				c.Namespace.Topics = append(c.Namespace.Topics, t)
			}
		},
	}, "Name")
	queues, topics := len(c.Namespace.Queues), len(c.Namespace.Topics)
	if max(queues, topics) <= officialEntities && queues+topics > officialEntities {
		w.exceeds(n, "has %d queues and topics; the official emulator accepts at most %d in total", queues+topics, officialEntities)
	}
}

func (w *walk) queue(n node) broker.QueueConfig {
	q := broker.QueueConfig{
		LockDuration:    defaultLock,
		MaxDelivery:     defaultMaxDelivery,
		TimeToLive:      defaultTimeToLive,
		DuplicateWindow: defaultWindow,
	}
	w.members(n, members{
		"Name": func(n node) { q.Name = w.name(n) },
		"Properties": func(n node) {
			p := w.receiving(receiving{
				&q.LockDuration, &q.MaxDelivery, &q.TimeToLive, &q.DeadLetterExpired, &q.RequiresSession, &q.ForwardTo, &q.ForwardDeadLettersTo,
			})
			w.detecting(p, &q.DetectDuplicates, &q.DuplicateWindow)
			w.members(n, p)
			w.notBoth(n, q.RequiresSession, q.ForwardTo)
		},
	}, "Name")
	return q
}

func (w *walk) topic(n node) broker.TopicConfig {
	t := broker.TopicConfig{TimeToLive: defaultTimeToLive, DuplicateWindow: defaultWindow}
	w.members(n, members{
		"Name": func(n node) { t.Name = w.name(n) },
		"Properties": func(n node) {
			p := members{"DefaultMessageTimeToLive": func(n node) { t.TimeToLive = w.within(n, timesToLive) }}
			w.detecting(p, &t.DetectDuplicates, &t.DuplicateWindow)
			w.members(n, p)
		},
		"Subscriptions": func(n node) {
			taken := make(map[string]string)
			subscriptions := w.list(n, officialSubscriptions)
			if len(subscriptions) == 0 {
				w.exceeds(n, "is empty; the official emulator requires at least one element")
			}
			for _, n := range subscriptions {
				s := w.subscription(n)
				w.unique(n, taken, s.Name)
				t.Subscriptions = append(t.Subscriptions, s)
			}
		},
	}, "Name", "Subscriptions")
	return t
}

func (w *walk) subscription(n node) broker.SubscriptionConfig {
	s := broker.SubscriptionConfig{
		LockDuration:          defaultLock,
		MaxDelivery:           defaultMaxDelivery,
		TimeToLive:            defaultTimeToLive,
		DeadLetterUnevaluated: true, // Azure's default; Config.json has no field for it
	}
	w.members(n, members{
		"Name": func(n node) { s.Name = w.name(n) },
		"Properties": func(n node) {
			w.members(n, w.receiving(receiving{
				&s.LockDuration, &s.MaxDelivery, &s.TimeToLive, &s.DeadLetterExpired, &s.RequiresSession, &s.ForwardTo, &s.ForwardDeadLettersTo,
			}))
			w.notBoth(n, s.RequiresSession, s.ForwardTo)
		},
		"Rules": func(n node) {
			taken := make(map[string]string)
			for _, n := range w.list(n, officialRules) {
				r := w.rule(n)
				w.unique(n, taken, r.Name)
				s.Rules = append(s.Rules, r)
			}
		},
	}, "Name")
	return s
}
