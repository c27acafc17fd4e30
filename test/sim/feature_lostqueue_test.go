package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"oneeffect/emulator/inprocess"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

// Both faults lose every message of the queue, scheduled and dead-lettered ones too, and restart its sequence numbers.
const (
	recreatesQueue = "the queue is deleted and created again"
	failsOver      = "the namespace fails over"
)

const failover, recreatedQueue = "failover", "recreated-queue"

// messagesLost is the kind of event that is logged when the queue is recreated or the namespace fails over.
const messagesLost = "messages lost"

func init() {
	register(lossFeature(recreatedQueue, recreatesQueue, inBackground((*simulation).recreateQueue)))
	register(lossFeature(failover, failsOver, (*simulation).failOver))
}

func lossFeature(name, kind string, action func(*simulation, step)) feature {
	return feature{
		name: name, chance: 0.14, causes: azureFails, stage: stageFaults, counts: []string{kind},
		generate: func(c *choice) {
			for n := range time.Duration(1 + c.IntN(2)) {
				c.add(step{At: n*7*time.Minute + c.time(time.Minute, 6*time.Minute), For: oneOf(c, 0, c.time(0, 40*second)), Kind: kind})
			}
		},
		actions: map[string]func(*simulation, step){kind: func(s *simulation, st step) {
			s.actedOnRunning(name)
			s.count(kind)
			action(s, st)
		}},
	}
}

func (s *simulation) recreateQueue(st step) {
	transport := inprocess.Transport(s.ServiceBus.Admin())
	defer transport.Close()
	client, err := admin.NewClientFromConnectionString(fixture.ConnectionString, &admin.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: transport, Retry: outlastThrottling}})
	if err == nil {
		err = s.recreate(client, st.For)
	}
	if err != nil && !s.lostSince(s.start.Add(st.At), failsOver) {
		s.reportProblem(fmt.Sprintf("%s: %v", st.Kind, err))
	}
}

func (s *simulation) recreate(client *admin.Client, gap time.Duration) error {
	ctx := context.Background()
	queue, err := client.GetQueue(ctx, message.Tasks, nil)
	if err != nil || queue == nil {
		return err
	}
	if _, err := client.DeleteQueue(ctx, message.Tasks, nil); err != nil {
		return err
	}
	s.noteLoss(message.Tasks, recreatesQueue)
	time.Sleep(gap)
	queue.Status = new(admin.EntityStatusActive)
	_, err = client.CreateQueue(ctx, message.Tasks, &admin.CreateQueueOptions{Properties: &queue.QueueProperties})
	return err
}

// failOver replaces the namespace with one that has the same entities, as geo-disaster recovery does.
func (s *simulation) failOver(step) {
	config := fixture.Deployed(s.t)
	s.entities(&config)
	fixture.SetLock(&config, s.pace.lock)
	s.RestartServiceBus(config)
	s.noteLoss("", failsOver)
}

// losses records when the queue last lost its messages. The key is the cause: recreatesQueue, failsOver, or "" for
// either.
type losses struct{ latest sync.Map }

func (s *simulation) noteLoss(entity, how string) {
	s.note(messagesLost, entity, how, 0)
	for _, kind := range []string{"", how} {
		stateOf[losses](s).latest.Store(kind, s.hub.Now())
	}
}

// lostSince reports whether the queue has lost its messages since the given time. The second argument restricts the
// cause to recreatesQueue or failsOver; "" accepts both.
func (s *simulation) lostSince(since time.Time, how string) bool {
	stored, _ := stateOf[losses](s).latest.Load(how)
	at, lost := stored.(time.Time)
	return lost && !at.Before(since)
}
