package identity

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/embedded"
)

const shopKey = ".body.Shop+.body.ID"

// A worker whose flags would give a finished order another id exits, and receives nothing (registry/I1).
func TestWorker_ExitsWithOtherFlags(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		s.send("orders", order{ID: "1"})
		s.refused("-key & .body.ID | accept & --same-keys", key(shopKey))
		s.refused("-type-from", typeFrom(".body.Shop"))
		s.refused("-format & json", func(c *oneeffect.Config) { c.Format = oneeffect.FormatRaw })
		s.refused("KeyFunc", func(c *oneeffect.Config) {
			c.Key, c.KeyFunc = "", func(oneeffect.Message) (string, error) { return "other", nil }
		})
		if out := s.taskctl("workers -o json", command.ExitOK, "orders"); strings.Contains(out, "Shop") {
			t.Errorf("a worker that was refused has registered: %s", out)
		}
		s.deploy()
		s.wantEffects("1")
	})
}

// A worker receives nothing until it has read its consumer's identity (registry/I1).
func TestWorker_AwaitsItsIdentity(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		s.send("orders", order{ID: "1"})
		s.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos", Client: "worker"}, Do: "answer", Status: http.StatusServiceUnavailable})
		time.AfterFunc(30*time.Second, func() { _ = s.Hub.Disarm("outage") }) // the test fails if the outage lasts
		s.refused("-key", key(shopKey))
		s.wantEffects("1")
	})
}

// The flags change freely only while the consumer has no claim, mark, schedule or live worker (registry/I1).
func TestWorker_ChangesUnusedFlagsFreely(t *testing.T) {
	for name, use := range map[string]func(*shop){
		"a live worker": func(s *shop) { s.deploy() },
		"a mark": func(s *shop) {
			stop := s.deploy()
			s.taskctl("mark-done 1 --queue orders --message-type ship --reason r", command.ExitOK, "marked & 1")
			stop()
		},
		"a schedule": func(s *shop) {
			s.register = func(w *oneeffect.Worker) {
				oneeffect.Handle(w, "ship", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[oneeffect.Occurrence]) (int, error) { return 0, nil },
					oneeffect.WithSchedule("0 3 * * *", "", oneeffect.MissedAll))
			}
			s.deploy()()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.deploy(key(shopKey), typeFrom("none"), func(c *oneeffect.Config) { c.Type = "ship" })()
				use(s)
				s.refused("-key", key(shopKey))
			})
		})
	}
}

func TestAccept_SameKeysLetsBothValuesRun(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deploy()
		s.send("orders", order{ID: "1"})
		refusal := s.refused("--same-keys", key(".payload.ID"), typeFrom(".subject"))
		s.follow(refusal, "--same-keys")
		s.follow(refusal, "--same-keys")
		s.deploy(key(".payload.ID"), typeFrom(".subject"))
		s.deploy()
		s.send("orders", order{ID: "1"})
		s.wantEffects("1")
	})
}

func TestAccept_OffersNoSameKeysForTheRawFormat(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deploy()
		if refusal := s.refused("-format & accept", func(c *oneeffect.Config) { c.Format = oneeffect.FormatRaw }); strings.Contains(refusal, "--same-keys") {
			s.t.Errorf("the error offers --same-keys: %s", refusal)
		}
		s.taskctl("accept --queue orders --reason r --format raw --same-keys", command.ExitFailed, "raw & payload")
	})
}

func TestAccept_ReturnsToReplacedValuesAsPrinted(t *testing.T) {
	inShop(t, func(s *shop) {
		stop := s.deploy()
		s.send("orders", order{ID: "1"})
		stop()
		s.follow(s.refused("mark-done", key(shopKey)), "--key")
		s.follow(s.refused("Roll forward | mark-done"), "--key")
		s.deploy()
		s.send("orders", order{ID: "1"})
		s.wantEffects("1")
	})
}

// The printed command runs as it is, also for an empty value and for one that needs -type.
func TestAccept_TakesEveryValueThatAWorkerPrints(t *testing.T) {
	for name, next := range map[string]change{
		"the default key": func(c *oneeffect.Config) { c.Format, c.Key = oneeffect.FormatCloudEvents, "" },
		"no type":         func(c *oneeffect.Config) { c.Type, c.TypeFrom = "ship", "none" },
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.deploy()
				s.follow(s.refused("--same-keys", next), "--same-keys")
				s.deploy(next)()
				s.pass(time.Minute)
				s.refused("undo & .body.ID", key(shopKey))
			})
		})
	}
}

// New ids are accepted only without open tasks and live workers, and -type-from is never removed (registry/I2).
func TestAccept_NewIDsNeedAnIdleConsumer(t *testing.T) {
	inShop(t, func(s *shop) {
		const accept = "accept --queue orders --reason r --key " + shopKey + " --type-from .subject"
		next := []change{key(shopKey), typeFrom(".subject")}
		stop := s.deploy()
		s.send("orders", order{ID: "1"})
		s.taskctl(accept, command.ExitFailed, "worker & stop")
		s.send("orders", order{ID: "2", Do: "reject"})
		stop()
		s.taskctl(accept, command.ExitFailed, `"2" & FAILED`)
		s.taskctl("cancel 2 --queue orders --reason r", command.ExitOK, "")
		s.taskctl(accept+" --dry-run", command.ExitOK, "would be accepted | resend")
		s.follow(s.refused("-key", next...), "--key")
		s.refused("Roll forward & " + shopKey)
		s.deploy(next...)
		s.taskctl(accept, command.ExitOK, "unchanged")
		s.refused("-type-from & cannot be removed", key(shopKey))
		s.taskctl("accept --queue orders --reason r --type-from '' --same-keys", command.ExitFailed, "-type-from & cannot be removed")
		s.taskctl("accept --queue orders --reason r --key .body[", command.ExitUsage, "--key")
		s.taskctl("accept --queue orders --reason r", command.ExitUsage, "")
		s.taskctl("accept --queue retry --reason r --moved", command.ExitFailed, "no worker")
	})
}

func TestAccept_ChangesOnlyOneProgramOfASource(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		s.register = s.handle("bill")
		s.deploy(key(".messageId"))()
		s.taskctl("accept --queue orders --reason r --key "+shopKey, command.ExitFailed, "--type")
		s.follow(s.refused("bill", key(shopKey)), "--key")
		s.deploy(key(shopKey))
		s.register = s.handle("ship")
		s.deploy()
	})
}

// A second namespace shares a consumer's keys only if an operator has accepted that (registry/I1).
func TestWorker_ExitsInAnotherNamespace(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		s.namespace = "bus.example:5673"
		s.follow(s.refused("bus.example:5673 | -consumer"), "--same-namespace")
		s.deploy()()
		s.namespace = "staging.example"
		// It may have run on 0.8.0, longer ago than registrations last.
		if refusal := s.refused("staging.example"); !strings.Contains(refusal, registry.SeparationSteps("--queue orders")) {
			t.Errorf("the error lacks the steps of a separation: %s", refusal)
		}
		s.deploy(consumer("staging"))()
		s.namespace = "bus.example"
		if _, out := s.run("doctor --queue orders"); strings.Contains(out, "staging.example") || !strings.Contains(out, "consumer orders") {
			t.Errorf("production's doctor has the advice for staging, or lacks its own consumer: %s", out)
		}
		s.shipped()
		s.wantEffects("1")
	})
}

// A worker of another account exits until an operator has accepted the account (registry/I1).
func TestWorker_ExitsInAnotherAccount(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		s.Endpoint = strings.Replace(s.Endpoint, ":8081", ":8082", 1)
		s.follow(s.refused("--restored | --moved"), "--moved")
		s.shipped()
		s.wantEffects("1")
	})
}

// A new source with another consumer's handler must state its consumer, even if the registrations have expired (registry/I1).
func TestWorker_ExitsOnANewSource(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		s.delete("~workers")
		s.send("orders-v2", order{ID: "1"})
		s.refused("-consumer 'orders' | -consumer 'orders-v2'", queue("orders-v2"))
		s.deploy(queue("orders-v2"), consumer("orders"))()
		s.wantEffects("1")
		s.deploy(queue("orders-v2"), consumer("orders-v2"))()
		s.deploy(queue("orders-v2"))
	})
}

func TestWorker_AddsASourceToItsProcess(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped()
		added := s.bare(queue("orders-v2"))
		s.register(added)
		s.Go(added.Run)
		s.pass(time.Second)
		s.deploy()
		s.send("orders-v2", order{ID: "2"})
		s.wantEffects("1 2")
	})
}

// released registers a worker as release 0.8.0 does, which stores no identity.
func (s *shop) released(queue, handler, key string, live bool) {
	setup := registry.Setup{Service: registry.ServiceWorker, Queue: queue, Consumer: queue, Namespace: s.namespace, Format: "json", Key: key, Types: []string{handler}}
	r := s.OpenCosmos("released").Registrar(setup, "released", "0.8.0")
	if s.Must(r.Renew(s.Context())); !live {
		s.Must(r.Exit(s.Context()))
	}
	s.pass(5 * time.Second)
}

func TestWorker_TakesItsIdentityFromTheLastRelease(t *testing.T) {
	inShop(t, func(s *shop) {
		s.released("orders", "bill", ".body.ID", false)
		s.released("orders", "bill", ".messageId", false)
		s.released("orders", "ship", ".body.ID", true)
		s.released("orders", "ship", shopKey, false)
		s.released("orders-v2", "ship", ".body.ID", false)
		s.refused("-key", key(shopKey))
		s.refused("-consumer", queue("retry"))
		s.deploy(queue("orders-v2"))
		s.deploy()
		s.register = s.handle("bill")
		s.refused("-key & .messageId")
		s.deploy(key(".messageId"))
	})
}

// Two namespaces have shared a consumer on 0.8.0. The one that upgrades last is refused, and separates with a backlog, while the
// other runs. Its resend repeats nothing, and its order with the other's key runs.
func TestWorker_SeparatesNamespacesThatTheLastReleaseHasShared(t *testing.T) {
	inShop(t, func(s *shop) {
		const production, staging = "bus.example", "staging.example"
		s.released("orders", "ship", ".body.ID", false)
		s.namespace = staging
		s.released("orders", "ship", ".body.ID", false)
		s.shipped()
		s.released("orders", "ship", ".body.ID", true)
		s.send("orders", order{ID: "1"})
		s.send("orders", order{ID: "2"})

		s.namespace = production
		_, mark, _ := strings.Cut(s.refused("mark-done & -consumer NEW"), ": taskctl ")
		mark, _, _ = strings.Cut(mark, ",")
		mark = strings.NewReplacer("NEW", "production", "TYPE", "ship", "--file KEYS", "2").Replace(mark)
		s.namespace = staging
		s.taskctl(mark, command.ExitUsage, "namespace")
		s.namespace = production
		s.taskctl(mark, command.ExitOK, "consumer & production | marked & 1")
		s.deploy(consumer("production"))()
		s.wantEffects("1 1")
		if refusal := s.refused("-consumer 'production'"); strings.Contains(refusal, "mark-done") {
			t.Errorf("the error offers marks under the other deployment's consumer: %s", refusal)
		}
	})
}

// A worker that has lost its -consumer exits, also if the default consumer has run there before (registry/I1).
func TestWorker_ExitsWithoutItsConsumer(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deploy()()
		s.deploy(consumer("unused"))()
		s.deploy()()
		s.shipped(consumer("staging"))
		s.send("orders", order{ID: "1"})
		s.refused("-consumer 'staging' | -consumer 'orders'")
		s.deploy(consumer("staging"))()
		s.taskctl("mark-done 1 --queue orders --consumer orders --message-type ship --reason r", command.ExitOK, "marked & 1")
		s.shipped(consumer("orders"))
		s.shipped()
		s.wantEffects("1")
	})
}

func TestWorker_ObeysTheMarkRecordOfTheLastRelease(t *testing.T) {
	inShop(t, func(s *shop) {
		claims, err := s.CosmosSDK("released").NewContainer("oneeffect", "claims")
		s.Must(err)
		id := fmt.Sprintf("~marks:%x", sha256.Sum256([]byte("orders\norders")))
		_, err = claims.CreateItem(s.Context(), azcosmos.NewPartitionKeyString(id), fmt.Appendf(nil, `{"id":%q,"entries":[{"format":"json","key":".body.ID"}],"ttl":-1}`, id), nil)
		s.Must(err)
		s.refused("mark-done & .body.ID", key(shopKey))
		s.shipped()
		s.follow(s.refused("--same-keys", key(".payload.ID")), "--same-keys")
		s.deploy(key(".payload.ID"))
	})
}

func TestStart_ComparesTheCallersSettings(t *testing.T) {
	inShop(t, func(s *shop) {
		s.shipped(typeFrom(".subject"))
		start := oneeffect.Start{Type: "ship", Key: "2", Payload: order{ID: "2"}}
		for want, differing := range map[string]change{
			"-type-from":      typeFrom("none"),
			"staging.example": func(c *oneeffect.Config) { c.ServiceBusConnectionString = embedded.ConnectionString("staging.example") },
			"--restored":      func(c *oneeffect.Config) { c.CosmosEndpoint = strings.Replace(c.CosmosEndpoint, ":8081", ":8082", 1) },
		} {
			if _, err := s.bare(differing).Start(s.Context(), start); err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, oneeffect.ErrStartRejected) {
				t.Errorf("got %v, want an error with %s that is not final", err, want)
			}
		}
		_, err := s.bare(key("")).Start(s.Context(), start)
		s.Must(err)
		s.deploy(typeFrom(".subject"))
		s.wantEffects("1 2")
	})
}
