package cli

import (
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/workersvc"
)

// everyFiveMinutes gives a worker's handler, by its index, a schedule. Virtual time starts on 1 January 2000.
func everyFiveMinutes(handler int, missed string) func(*workersvc.Config) {
	return func(c *workersvc.Config) {
		c.Handlers[handler].Schedule = &message.Schedule{Cron: "*/5 * * * *", Zone: "Europe/Berlin", Missed: missed}
	}
}

func TestStart_IsTheTaskOfAScheduledTime(t *testing.T) {
	for name, typing := range messageTypings {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.startWorker(typing, everyFiveMinutes(0, message.MissedAll))
				s.produce("Ship", `{"id":"1","kind":"Ship"}`) // the workers record another message type for the handler
				produced := s.ship.calls.Load()
				s.expect(`start ship@2000-01-01T00:05:00Z ship {"due":"2000-01-01T00:05:00Z"} --wait`, command.ExitOK, "status & COMPLETED")
				time.Sleep(10 * time.Minute)
				s.expect(`start ship@2000-01-01T00:10:00Z ship {"due":"2000-01-01T00:10:00Z"}`, command.ExitOK, "already started")
				s.expectCalls(produced + 2)
			})
		})
	}
}

func TestSchedules_ShowMissedAndSkippedTimes(t *testing.T) {
	inShop(t, func(s *shop) {
		s.expect("schedules", command.ExitFailed, "orders & registered")
		stop := s.startWorker()
		s.expect("schedules -o json", command.ExitOK, `"schedules": []`)
		s.expectIn(s.Context(), "schedules", command.ExitUsage, "--queue orders")
		stop()
		stop = s.startWorker(everyFiveMinutes(0, message.MissedLatest))
		time.Sleep(5 * time.Minute)
		s.expect("schedules", command.ExitOK, "ship & */5 * * * * & Europe/Berlin & ship@2000-01-01T00:05:00Z & COMPLETED & 00:10:00.000Z")
		s.expect("doctor", command.ExitOK, "schedule ship & holds")
		stop()
		s.expect("doctor", command.ExitOK, "schedule ship & warning & no live worker")
		time.Sleep(15 * time.Minute)
		s.expect("schedules -o json", command.ExitOK, `"missed": 3 | "firstMissed": "2000-01-01T00:10:00Z" | "skipped": 0 | "reason": "no-worker" | "late": true`)
		s.expect("doctor", command.ExitFailed, "schedule ship & late & 3 missed & start a worker")

		s.startWorker(everyFiveMinutes(0, message.MissedLatest))
		s.expect("schedules -o json", command.ExitOK, `"missed": 0 | "skipped": 2 | "key": "ship@2000-01-01T00:20:00Z" | "late": false`)
		s.expect("schedules", command.ExitOK, `taskctl start 'ship@2000-01-01T00:10:00Z' ship --queue orders | taskctl start 'ship@2000-01-01T00:15:00Z' ship --queue orders`)
		s.expect("doctor", command.ExitOK, "schedule ship & holds")

		s.expect("start ship@2000-01-01T01:10:00+01:00 ship", command.ExitFailed, "UTC")
		s.expect("start ship@2000-01-01T00:10:00Z ship --message-type=x", command.ExitFailed, "message type")
		s.expect(`start ship@2000-01-01T00:10:00Z ship {"due":"2000-01-01T00:15:00Z"}`, command.ExitFailed, `payload & {"due":"2000-01-01T00:10:00Z"}`)
		s.expect("start ship@2000-01-01T00:10:00Z ship --wait", command.ExitOK, "COMPLETED")
		s.expect(`start ship@2000-01-01T00:10:00Z ship {"due":"2000-01-01T00:10:00Z"}`, command.ExitOK, "already started")
		if left := s.expect("schedules -o json", command.ExitOK, `"skipped": 2 | "notRun" | "2000-01-01T00:15:00Z"`); left.names(`"2000-01-01T00:10:00Z"`) {
			s.t.Errorf("a skipped time is still listed after it has run:\n%s", left.out)
		}
	})
}

func TestSchedules_ExplainAWaitThatIsNoFault(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker(everyFiveMinutes(1, message.MissedAll))
		time.Sleep(14 * time.Minute)
		s.expect("schedules", command.ExitOK, "approve@2000-01-01T00:05:00Z & RUNNING & 1 & previous-task | 2000-01-02T00:10:00Z")
		s.expect("doctor", command.ExitOK, "schedule approve & warning & previous task")

		s.expectIn(s.Context(), "pause approve --reason=audit", command.ExitOK, "paused")
		s.expect("cancel approve@2000-01-01T00:05:00Z --reason=r", command.ExitOK, "CANCELLED")
		time.Sleep(3 * time.Minute)
		s.expect("schedules", command.ExitOK, "CANCELLED & 2 & paused | audit & taskctl resume approve")
		s.expect("doctor", command.ExitOK, "schedule approve & warning & paused")
		s.expectIn(s.Context(), "resume approve", command.ExitOK, "active")
		s.expect("doctor", command.ExitOK, "schedule approve & holds & 2 missed")

		s.startWorker(everyFiveMinutes(1, message.MissedAll), func(c *workersvc.Config) { c.Queue = "returns" })
		s.expect("schedules --queue=returns", command.ExitOK, `other-consumer | "orders"`)
	})
}

func TestSchedules_AreLateIfLiveWorkersCannotStartATime(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker(everyFiveMinutes(0, message.MissedAll))
		s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "amqp:unauthorized-access"})
		time.Sleep(6 * time.Minute)
		s.expect("doctor", command.ExitOK, "schedule ship & holds & 1 missed")
		time.Sleep(2 * time.Minute)
		s.expect("doctor", command.ExitFailed, "schedule ship & late & log")
	})
}

// A start by hand repeats no time of the other name, before or after the acceptance (schedule/T9).
func TestAccept_ContinuesARenamedSchedule(t *testing.T) {
	for name, typing := range messageTypings {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				const accept, byHand = "accept --schedule approve --replaces ship", "start approve@2000-01-01T00:05:00Z approve"
				stop := s.startWorker(typing, everyFiveMinutes(0, message.MissedAll))
				s.expect(accept+" --reason=r", command.ExitFailed, `"approve" & "ship" & deploy`)
				s.startWorker(typing, everyFiveMinutes(1, message.MissedAll))
				time.Sleep(6 * time.Minute)
				s.expect(accept+" --reason=r", command.ExitFailed, `live worker & "ship"`)
				stop()
				s.expect("schedules", command.ExitOK, "approve & held | taskctl accept --queue orders & --schedule approve --replaces ship")
				s.expect("doctor", command.ExitFailed, "schedule approve & taskctl accept")
				s.expect(byHand, command.ExitFailed, "ship@2000-01-01T00:05:00Z & --again")

				s.expect(accept, command.ExitUsage, "--reason")
				s.expect("accept --replaces ship --reason=r", command.ExitUsage, "--schedule")
				s.expect("accept --schedule approve --replaces= --reason=r", command.ExitUsage, "--replaces")
				s.expect("accept --schedule ship --replaces ship --reason=r", command.ExitUsage, "itself")
				s.expect("accept --schedule approve --replaces shop --reason=r", command.ExitFailed, `"shop" & "ship"`)
				s.expect(accept+" --dry-run -o json", command.ExitOK, `"after": "2000-01-01T00:05:00Z" | "dryRun": true`)
				s.expect(accept+" --reason=r -o json", command.ExitOK, `"repeated": false`)
				s.expect(accept+" --reason=r -o json", command.ExitOK, `"repeated": true`)
				s.expect("schedules", command.ExitOK, "approve & ship@2000-01-01T00:05:00Z & COMPLETED")
				s.expect("doctor", command.ExitOK, "schedule approve & holds")
				s.expect(byHand, command.ExitFailed, "ship@2000-01-01T00:05:00Z & --again")
				time.Sleep(5 * time.Minute)
				s.expect("schedules", command.ExitOK, "approve@2000-01-01T00:10:00Z & RUNNING")
				s.expectCalls(1)
			})
		})
	}
}

func TestStart_RejectsAScheduledTimeWhoseClaimCouldExpireFirst(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker(everyFiveMinutes(0, message.MissedAll), func(c *workersvc.Config) { c.Forget = 720 * time.Hour })
		s.expect("start ship@2000-01-22T00:05:00Z ship", command.ExitFailed, "21 days & 2000-01-01T00:05:00Z")
		s.expectCalls(0)
		s.expect("start ship@2000-01-22T00:00:00Z ship --wait", command.ExitOK, "COMPLETED")
		s.expect("start ship@2000-06-01T00:01:00Z ship --wait", command.ExitOK, "COMPLETED") // the schedule has no such time
		s.Hub.Jump(time.Hour)                                                                // the clock of Cosmos DB decides
		s.expect("start ship@2000-01-22T00:05:00Z ship", command.ExitOK, "started")
	})
}

func TestSchedules_MarkedTimeDoesNotRun(t *testing.T) {
	for name, typing := range messageTypings {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				messageType := "ship"
				stop := s.startWorker(typing, everyFiveMinutes(0, message.MissedAll), func(c *workersvc.Config) {
					if c.TypeFrom == decoder.NoType {
						messageType = ""
					}
				})
				s.produce("Ship", `{"id":"1","kind":"Ship"}`) // the workers record another message type for the handler
				produced := s.ship.calls.Load()
				stop()
				time.Sleep(11 * time.Minute)
				s.expect("doctor", command.ExitFailed, "schedule ship & 2 missed")
				s.expect("mark-done ship@2000-01-01T00:05:00Z --reason=manual --message-type="+messageType, command.ExitOK, "marked")
				s.startWorker(typing, everyFiveMinutes(0, message.MissedAll))
				time.Sleep(time.Minute)
				s.expect("schedules -o json", command.ExitOK, `"missed": 0 | "skipped": 0 | "key": "ship@2000-01-01T00:10:00Z"`)
				s.expectCalls(produced + 1)
			})
		})
	}
}

func TestStart_RepeatsAScheduledTimeOnlyWithAgain(t *testing.T) {
	for name, typing := range messageTypings {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.startWorker(typing, everyFiveMinutes(0, message.MissedAll))
				time.Sleep(6 * time.Minute)
				const start = `start other ship {"due":"2000-01-01T00:05:00Z"} --message-type=ship`
				s.expect(start, command.ExitFailed, "ship@2000-01-01T00:05:00Z & --again")
				s.expectCalls(1)
				s.expect(start+" --again", command.ExitOK, "started")
				s.expectCalls(2)
			})
		})
	}
}
