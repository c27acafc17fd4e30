package library_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
)

// crowdSweep is how long one sweep of the messages of hotel.crowd takes.
const crowdSweep = 6 * time.Second

// crowd schedules 1,200 messages of other tasks.
func (h *hotel) crowd() {
	queue := hotelQueue
	if h.api != nil {
		queue = hotelTasks
	}
	sender, err := h.bus.NewSender(queue, nil)
	h.Must(err)
	for i := range 12 {
		batch := make([]*azservicebus.Message, 100)
		for j := range batch {
			batch[j] = &azservicebus.Message{MessageID: new(fmt.Sprint("other", i, j)), Subject: new("stay"), Body: []byte("{}")}
		}
		_, err := sender.ScheduleMessages(h.Context(), batch, time.Now().Add(24*time.Hour), nil)
		h.Must(err)
	}
}

// eraseInParts repeats an erase that has two seconds for each try, and returns the number of tries. On an existing
// queue, each is made by another Worker.
func (h *hotel) eraseInParts(guest string) (tries int) {
	h.t.Helper()
	var err error
	for tries = 1; tries < 10; tries++ {
		ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
		if h.api != nil {
			_, err = h.api.Erase(ctx, h.ids[guest], "request 311")
		} else {
			err = oneeffect.NewWorker(h.cfg).Erase(ctx, oneeffect.Ref{Key: guest, MessageType: "stay"})
		}
		if cancel(); err == nil {
			return tries
		}
		time.Sleep(time.Second)
	}
	h.t.Fatalf("no repeat finished the erase: %v", err)
	return 0
}

func TestErase_RepeatContinuesTheSweep(t *testing.T) {
	for _, source := range []string{hotelTasks, hotelQueue, hotelSubscription} {
		withHotel(t, source, func(h *hotel) {
			h.crowd()
			h.submit(ada, stayOf(ada))
			h.end(ada, "fails")
			h.giveUp(ada)
			first := h.eraseInParts(ada)
			h.expectGone(ada)
			// A finished erase leaves no bookmark, so the next one reads everything again.
			if again := h.eraseInParts(ada); first < 3 || first > 5 || again < 3 {
				h.t.Errorf("%s: %d tries, and %d for another erase", source, first, again)
			}
		})
	}
}

func TestErase_RepeatRetainsTheWarningsOfEarlierTries(t *testing.T) {
	withHotel(t, hotelSubscription, func(h *hotel) {
		h.submit(ada, stayOf("someone"))
		h.submit(grace, stayOf("someone"))
		h.crowd()
		h.end(ada, "completes")
		h.cfg.KeyFunc = nil
		if tries, warned := h.eraseInParts(ada), h.Log.Count("erased task may remain"); tries < 3 || warned != 1 {
			h.t.Errorf("%d tries and %d warnings", tries, warned)
		}
	})
}

// An active message can become a dead letter that is older than those which the first try has seen.
func TestErase_RepeatSkipsNoMessageThatWasActive(t *testing.T) {
	withHotel(t, hotelQueue, func(h *hotel) {
		h.submit(ada, stayOf(ada))
		h.end(ada, "completes")
		h.stop()
		h.submit(ada, stayOf(ada))
		h.submit(grace, stayOf(grace))
		receiver, err := h.bus.NewReceiverForQueue(hotelQueue, nil)
		h.Must(err)
		locked, err := receiver.ReceiveMessages(h.Context(), 2, nil)
		h.Must(err)
		h.Must(receiver.DeadLetterMessage(h.Context(), locked[1], nil))
		for range 2 {
			if err := h.erase(ada); err == nil || !strings.Contains(err.Error(), "active") {
				h.t.Fatalf("with an active message: %v", err)
			}
		}
		h.Must(receiver.DeadLetterMessage(h.Context(), locked[0], nil))
		h.Must(h.erase(ada))
		h.expectGone(ada)
	})
}

func TestErase_ConcurrentCallsShareASweep(t *testing.T) {
	for _, c := range []struct {
		source        string
		apart, within time.Duration
	}{
		{hotelTasks, 0, 2 * crowdSweep},
		{hotelQueue, 0, 2 * crowdSweep},
		{hotelQueue, 700 * time.Millisecond, 3 * crowdSweep}, // the late ones share a second sweep
	} {
		withHotel(t, c.source, func(h *hotel) {
			for i := range 9 {
				if i == 5 {
					h.crowd()
				}
				h.submit(fmt.Sprint(ada, i), stayOf(ada))
				h.end(fmt.Sprint(ada, i), "completes")
			}
			var all sync.WaitGroup
			start := time.Now()
			for i := range 10 { // one task is erased twice
				all.Go(func() {
					err := h.erase(fmt.Sprint(ada, i%9))
					if i%9 == 0 && errors.Is(err, client.ErrUnavailable) { // the other erase has deleted the payload during its read
						err = h.erase(fmt.Sprint(ada, i%9))
					}
					if err != nil {
						h.t.Error(err)
					}
				})
				time.Sleep(c.apart)
			}
			if all.Wait(); time.Since(start) > c.within {
				h.t.Errorf("%+v: took %v", c, time.Since(start))
			}
			h.expectGone(ada)
		})
	}
}

func TestErase_OutlastsTheCallThatPeekedForIt(t *testing.T) {
	withHotel(t, hotelQueue, func(h *hotel) {
		h.crowd()
		for _, guest := range []string{ada, grace} {
			h.submit(guest, stayOf(guest))
			h.end(guest, "completes")
		}
		ctx, cancel := context.WithTimeout(h.Context(), crowdSweep/2)
		defer cancel()
		first := make(chan error, 1)
		go func() { first <- h.worker.Erase(ctx, oneeffect.Ref{Key: grace, MessageType: "stay"}) }()
		time.Sleep(time.Second)
		h.Must(h.erase(ada))
		if h.expectGone(ada); <-first == nil {
			h.t.Error("the interrupted erase reported success")
		}
	})
}
