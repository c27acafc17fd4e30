package preflight

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/nullable"
)

const concurrentSends = 8

// peekIsCurrent tests the assumption on which the order of tasks rests (exclusive/O2). It peeks after each receive, while
// the later sends are still under way and the earlier messages are locked.
func peekIsCurrent(ctx context.Context, t *trial) (string, bool, error) {
	var sending sync.WaitGroup
	errs := make([]error, concurrentSends)
	for i := range errs {
		sending.Go(func() {
			errs[i] = t.sender.SendMessage(ctx, probeMessage(fmt.Sprint("preflight-current-", i, "-", t.nonce)), nil)
		})
	}
	var locked []*azservicebus.ReceivedMessage
	shown, missed := map[int64]bool{}, 0
	for len(locked) < concurrentSends && t.err == nil {
		m := t.receiveAny(ctx)
		if m == nil {
			break
		}
		locked = append(locked, m)
		t.step(func() error {
			found, err := t.peekProbes(ctx, t.receiver)
			for _, p := range found {
				// A message that appears only now, below one that an earlier peek has shown, was skipped by that peek.
				if seq := nullable.Value(p.SequenceNumber); !shown[seq] && shown[seq+1] {
					missed++
				}
			}
			clear(shown)
			for _, p := range found {
				shown[nullable.Value(p.SequenceNumber)] = true
			}
			return err
		})
		for _, m := range locked {
			if !shown[nullable.Value(m.SequenceNumber)] {
				missed++
			}
		}
	}
	sending.Wait()
	for _, m := range locked { // also after an error (F3)
		errs = append(errs, t.receiver.CompleteMessage(ctx, m, nil))
	}
	if missed > 0 {
		return fmt.Sprintf("peeks missed a message %d times, so WithOrdered may not keep the order", missed), false, t.err
	}
	return fmt.Sprintf("every peek showed the locked messages, of which there were up to %d", len(locked)), true, errors.Join(append(errs, t.err)...)
}

// receiveAny returns the next message of any probe, or nil after an error.
func (t *trial) receiveAny(ctx context.Context) *azservicebus.ReceivedMessage {
	bounded, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	found, err := t.receiver.ReceiveMessages(bounded, 1, nil)
	switch {
	case len(found) == 0:
		t.err = errors.Join(errors.New("no message within 15s"), err)
	case !isProbe(found[0]):
		t.err = errors.Join(t.unusable("it delivered message %q, which no probe sent, and which was abandoned", found[0].MessageID), t.receiver.AbandonMessage(ctx, found[0], nil))
	default:
		return found[0]
	}
	return nil
}
