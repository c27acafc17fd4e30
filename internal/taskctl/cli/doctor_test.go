package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/taskctl/command"
	"oneeffect/test/support/prose"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

func TestDoctor_AcceptsTheEmulators(t *testing.T) {
	s := startSystem(t, nil, "")
	s.setUp(t)
	last := s.Hub.Last()
	got := taskctl(t, s.env, "doctor")
	if got.code != command.ExitOK || !got.names("7 entities & 0 broken | H1 | H28") {
		t.Fatalf("exit %d\n%s%s", got.code, got.out, got.errOut)
	}
	for _, e := range s.Hub.Events(last) {
		if e.Operation == "create" || e.Operation == "replace" || strings.HasPrefix(e.Kind, "enqueued") {
			t.Errorf("doctor made a change: %+v", e)
		}
	}
	if got := taskctl(t, s.env, "doctor", "-o=json"); got.code != command.ExitOK || !strings.HasPrefix(got.out, "[") {
		t.Errorf("as JSON: exit %d\n%s", got.code, got.out)
	}
}

func TestDoctor_ReportsEachWrongEntitySetting(t *testing.T) {
	subscription := func(topic string, change func(*broker.SubscriptionConfig)) func(*broker.Config) {
		return func(c *broker.Config) {
			for _, x := range c.Topics {
				if x.Name == topic {
					change(&x.Subscriptions[0])
				}
			}
		}
	}
	queue := func(change func(*broker.QueueConfig)) func(*broker.Config) {
		return func(c *broker.Config) { change(&c.Queues[0]) }
	}
	topic := func(name string, change func(*broker.TopicConfig)) func(*broker.Config) {
		return func(c *broker.Config) {
			for i := range c.Topics {
				if c.Topics[i].Name == name {
					change(&c.Topics[i])
				}
			}
		}
	}
	for name, test := range map[string]struct {
		change func(*broker.Config)
		want   []string
	}{
		"lock of tasks":       {queue(func(q *broker.QueueConfig) { q.LockDuration = 4 * time.Second }), []string{"H1 & tasks LockDuration 4s", "raise & tasks LockDuration"}},
		"deliveries of tasks": {queue(func(q *broker.QueueConfig) { q.MaxDelivery = 5 }), []string{"H10 & tasks MaxDeliveryCount 5", "raise & tasks MaxDeliveryCount"}},
		"TTL of tasks":        {queue(func(q *broker.QueueConfig) { q.TimeToLive = 30 * 24 * time.Hour }), []string{"H12: ", "tasks DefaultMessageTimeToLive 720h", "lower & tasks DefaultMessageTimeToLive"}},
		"expired tasks":       {queue(func(q *broker.QueueConfig) { q.DeadLetterExpired = false }), []string{"H12: ", "tasks DeadLetteringOnMessageExpiration & on"}},
		"window of tasks":     {queue(func(q *broker.QueueConfig) { q.DuplicateWindow = time.Minute }), []string{"H17: ", "tasks DuplicateDetectionHistoryTimeWindow 1m"}},
		"duplicates of tasks": {queue(func(q *broker.QueueConfig) { q.DetectDuplicates = false }), []string{"tasks & RequiresDuplicateDetection & off"}},
		"sessions of tasks":   {queue(func(q *broker.QueueConfig) { q.RequiresSession = true }), []string{"tasks & RequiresSession & on"}},
		"tasks are forwarded": {func(c *broker.Config) {
			c.Queues = append(c.Queues, c.Queues[0])
			c.Queues[len(c.Queues)-1].Name, c.Queues[0].ForwardTo = "elsewhere", "elsewhere"
		}, []string{"tasks & ForwardTo"}},
		"tasks are disabled":   {queue(func(q *broker.QueueConfig) { q.Status = broker.ReceiveDisabled }), []string{"tasks & ReceiveDisabled"}},
		"events are disabled":  {subscription("task-events", func(s *broker.SubscriptionConfig) { s.Status = broker.Disabled }), []string{"task-events/orchestrator & ReceiveDisabled"}},
		"no tasks":             {func(c *broker.Config) { c.Queues = nil }, []string{"tasks & missing"}},
		"lock of events":       {subscription("task-events", func(s *broker.SubscriptionConfig) { s.LockDuration = 4 * time.Second }), []string{"H1: ", "task-events/orchestrator LockDuration 4s"}},
		"TTL of events":        {subscription("task-events", func(s *broker.SubscriptionConfig) { s.TimeToLive = 5 * time.Minute }), []string{"H20: ", "task-events/orchestrator DefaultMessageTimeToLive 5m"}},
		"expired events":       {subscription("task-events", func(s *broker.SubscriptionConfig) { s.DeadLetterExpired = false }), []string{"H12: ", "task-events/orchestrator DeadLetteringOnMessageExpiration"}},
		"duplicates of events": {topic("task-events", func(c *broker.TopicConfig) { c.DetectDuplicates, c.DuplicateWindow = true, time.Minute }), []string{"task-events/orchestrator & RequiresDuplicateDetection & on"}},
		"sessions of events":   {subscription("task-events", func(s *broker.SubscriptionConfig) { s.RequiresSession = true }), []string{"task-events/orchestrator & RequiresSession & on"}},
		"no events":            {func(c *broker.Config) { c.Topics = c.Topics[1:] }, []string{"task-events/orchestrator & missing"}},
		"lock of reservations": {subscription("reservations", func(s *broker.SubscriptionConfig) { s.LockDuration = 4 * time.Second }), []string{"H1: ", "reservations/inventory LockDuration 4s"}},
		"TTL of reservations": {func(c *broker.Config) {
			topic("reservations", func(c *broker.TopicConfig) { c.TimeToLive = 60 * 24 * time.Hour })(c)
			subscription("reservations", func(s *broker.SubscriptionConfig) { s.TimeToLive = 60 * 24 * time.Hour })(c)
		}, []string{"H22: ", "reservations/inventory DefaultMessageTimeToLive 1440h"}},
		"expired reservations":       {subscription("reservations", func(s *broker.SubscriptionConfig) { s.DeadLetterExpired = false }), []string{"H12: ", "reservations/inventory DeadLetteringOnMessageExpiration"}},
		"duplicates of reservations": {topic("reservations", func(c *broker.TopicConfig) { c.DetectDuplicates, c.DuplicateWindow = true, time.Minute }), []string{"reservations/inventory & RequiresDuplicateDetection & on"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSystem(t, test.change, "")
			s.setUp(t)
			wantBroken(t, taskctl(t, s.env, "doctor"), test.want)
		})
	}
}

func wantBroken(t *testing.T, got result, want []string) {
	t.Helper()
	if got.code != command.ExitFailed {
		t.Fatalf("exit %d, want %d\n%s%s", got.code, command.ExitFailed, got.out, got.errOut)
	}
	for _, text := range want {
		if !prose.Names(got.errOut, text) {
			t.Errorf("stderr lacks %q:\n%s", text, got.errOut)
		}
	}
}

func TestDoctor_ReportsEachWrongContainer(t *testing.T) {
	s := startSystem(t, nil, "Eventual")
	s.setUp(t)
	wantBroken(t, taskctl(t, s.env, "doctor"), []string{"H28: ", "defaultConsistencyLevel & Session & Eventual"})

	s = startSystem(t, nil, "")
	s.setUp(t)
	s.multipleWriteRegions.Store(true)
	wantBroken(t, taskctl(t, s.env, "doctor"), []string{"H28: ", "enableMultipleWriteLocations & off"})

	for name, test := range map[string]struct {
		container, key string
		ttl            *int32
		want           []string
	}{
		"claims never expire":        {"claims", "/id", nil, []string{"H28: ", "claims defaultTtl & on"}},
		"receipts never expire":      {"inventory", "/sku", nil, []string{"H28: ", "inventory defaultTtl & on"}},
		"webhooks never expire":      {"webhooks", "/resource", nil, []string{"H28: ", "webhooks defaultTtl & on"}},
		"executions expire too soon": {"executions", "/executionId", new(int32(24 * 3600)), []string{"H16: ", "executions defaultTtl 24h", "raise & executions defaultTtl"}},
		"claims expire after a day":  {"claims", "/id", new(int32(24 * 3600)), []string{"claims & TTL & 86400"}},
		"another partition key":      {"inventory", "/id", new(int32(-1)), []string{"inventory & /id & /sku"}},
		"no container":               {"webhooks", "", nil, []string{"webhooks & missing"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSystem(t, nil, "")
			s.setUp(t)
			s.withDatabase(func(db *azcosmos.DatabaseClient) error {
				c, err := db.NewContainer(test.container)
				if err == nil {
					_, err = c.Delete(t.Context(), nil)
				}
				if err != nil || test.key == "" {
					return err
				}
				_, err = db.CreateContainer(t.Context(), azcosmos.ContainerProperties{
					ID: test.container, DefaultTimeToLive: test.ttl,
					PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Kind: azcosmos.PartitionKeyKindHash, Paths: []string{test.key}, Version: 2},
				}, nil)
				return err
			})
			wantBroken(t, taskctl(t, s.env, "doctor"), test.want)
		})
	}
}

func TestDoctor_ChecksAConfigFile(t *testing.T) {
	good, err := os.ReadFile("../../../emulator/config.json")
	if err != nil {
		t.Fatal(err)
	}
	if got := taskctl(t, nil, "doctor", "--config=../../../emulator/config.json"); got.code != command.ExitOK || !got.names("3 entities & 0 broken | unknown") {
		t.Errorf("exit %d\n%s%s", got.code, got.out, got.errOut)
	}
	for name, test := range map[string]struct {
		old, new string
		code     int
		want     string
	}{
		"a lock":         {`"LockDuration": "PT5M"`, `"LockDuration": "PT4S"`, command.ExitFailed, "H1: "},
		"a default lock": {`"LockDuration": "PT5M"`, `"LockDuration": "PT1M"`, command.ExitOK, ""},
		"a BOM":          {string(good), "\ufeff" + string(good), command.ExitOK, ""},
		"deliveries":     {`"MaxDeliveryCount": 10`, `"MaxDeliveryCount": 20`, command.ExitFailed, "H10: "},
		"a TTL":          {`"DefaultMessageTimeToLive": "PT1H"`, `"DefaultMessageTimeToLive": "P14D"`, command.ExitFailed, "H18: "},
		"a window":       {`"DuplicateDetectionHistoryTimeWindow": "PT5M"`, `"DuplicateDetectionHistoryTimeWindow": "PT10M"`, command.ExitFailed, "H18: "},
		"expiry":         {`"DeadLetteringOnMessageExpiration": true`, `"DeadLetteringOnMessageExpiration": false`, command.ExitFailed, "H12: "},
		"no queue":       {`"Name": "tasks"`, `"Name": "task"`, command.ExitFailed, "tasks & missing"},
		"no duration":    {`"PT5M"`, `"five minutes"`, command.ExitUsage, `"five minutes"`},
		"no JSON at all": {`{`, `<`, command.ExitUsage, "'<'"},
	} {
		path := filepath.Join(t.TempDir(), "config.json")
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(string(good), test.old, test.new)), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := taskctl(t, nil, "doctor", "--config="+path); got.code != test.code || !prose.Names(got.errOut, test.want) {
			t.Errorf("%s: exit %d, want %d and %q\n%s", name, got.code, test.code, test.want, got.errOut)
		}
	}
}

func TestDoctor_AcceptsRenamedQueueWithShortLock(t *testing.T) {
	for _, lock := range []time.Duration{15 * time.Second, time.Minute} {
		s := startSystem(t, func(c *broker.Config) { c.Queues[0].Name, c.Queues[0].LockDuration = "orders", lock }, "")
		s.setUp(t)
		if got := taskctl(t, s.env, "doctor", "--queue=orders"); got.code != command.ExitOK {
			t.Errorf("lock %v: %s", lock, got.errOut)
		}
	}
}

func TestSetup_ClaimsOnlyWithDefaultIndexPolicy(t *testing.T) {
	s := startSystem(t, nil, "")
	s.setUp(t)
	s.withDatabase(func(db *azcosmos.DatabaseClient) error {
		_, err := db.CreateContainer(t.Context(), azcosmos.ContainerProperties{
			ID: "mine", DefaultTimeToLive: new(int32(-1)),
			PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Kind: azcosmos.PartitionKeyKindHash, Paths: []string{"/id"}, Version: 2},
		}, nil)
		return err
	})
	got := taskctl(t, s.env, "setup", "--claims-only", "--claims-container=mine")
	if got.code != command.ExitOK || strings.Contains(got.out, "executions") || !got.names("warning: & mine") {
		t.Errorf("%+v", got)
	}
}
