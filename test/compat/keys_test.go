package compat

import (
	"fmt"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
)

// anyKey takes the key from the first of these three fields that a message has. Release 0.2.0 ignores a CorrelationId
// that is not a string, so it can derive another key than the current version.
const anyKey = `-key=.properties.id // .correlationId // .messageId`

func TestUpgrade_FindsClaimsAndReceiptsOfTheRelease(t *testing.T) {
	parallel(t)
	for name, typeFrom := range map[string]string{"default": "", "none": "none"} {
		t.Run(name, func(t *testing.T) {
			begin(t, second)
			testFormerIDs(t, typeFrom)
		})
	}
}

// testFormerIDs lets release 0.2.0 leave some messages completed, some retrying and some dead-lettered. The current
// version then takes over, and receives every message again.
func testFormerIDs(t *testing.T, typeFrom string) {
	s := newSystem(t)
	programs := map[version]string{second: examples(t, second), current: examples(t, current)}
	handlers := "-handlers=" + tempFile(t, "handlers.yaml", s.handlers)
	consume := func(v version, flags ...string) []func() {
		return []func(){
			s.spawn(v.bin("worker"), append([]string{"-queue=jobs", "-format=json", anyKey, "-type=pay", handlers}, flags...)...),
			s.spawn(v.bin("worker"), append([]string{"-queue=orders", "-format=json", "-key=.body.name", "-type=pay", handlers}, flags...)...),
			s.spawn(programs[v]+"/balance", append([]string{"-queue=transactions"}, flags...)...),
		}
	}
	var described amqp.Message // decoded from bytes, because go-amqp cannot construct an AMQP described type
	must(t, described.UnmarshalBinary([]byte("\x00\x53\x77\x00\xa3\x11com.microsoft:uri\xa1\x05urn:a")))
	uri := described.Value
	finished := func() {
		s.sendAMQP("jobs",
			job("text"), job("uuid").id(amqp.UUID{1}), job("number").id(uint64(2)), job("binary").id([]byte{3}),
			job("uuid-correlation").correlation(amqp.UUID{4}), job("number-correlation").correlation(uint64(5)), job("binary-correlation").correlation([]byte{6}),
			job("uuid-property").property(amqp.UUID{7}), job("number-property").property(int32(8)), job("binary-property").property([]byte{9}),
			job("uri-property").property(uri),
			job("quoted").data(`"{\"name\":\"quoted\"}"`),
			job("string").text(`{"name":"string"}`), job("payload").text(`{"name":"payload","city":"Köln"}`))
		s.sendAMQP("orders", job("key").text(`{"name":"Köln"}`), job("bom").data("\ufeff"+`{"name":"bom"}`))
		s.sendAMQP("transactions", job("t1").data(`{"id":"t1","account":"a","cents":500}`),
			job("t2").text(`{"id":"é2","account":"a","cents":20}`), job("t3").text(`{"id":"t3","account":"a","cents":3,"city":"Köln"}`))
	}
	unfinished := func() {
		s.sendAMQP("jobs", job("retrying").text(`{"name":"retrying","city":"Köln"}`), job("rejected").correlation(amqp.UUID{10}))
	}

	config := "-config=" + tempFile(t, "config.json", queues)
	s.startEmulator(second, config)
	s.taskctl(second, "setup")
	s.fail(map[string]int{"pay/retrying": 503, "pay/rejected": 400})
	workers := consume(second)
	finished()
	s.awaitEmpty("jobs", "orders", "transactions")
	unfinished()
	s.awaitCalls("pay/retrying")
	s.eventually(func() (bool, string) { return len(s.peek("jobs", true)) > 0, "no dead letter" })
	for _, kill := range workers {
		kill()
	}
	s.stopAll()

	s.fail(nil)
	s.startEmulator(current, config)
	s.expireLocks()
	s.wantUpgrade(second)
	consume(current, "-type-from="+typeFrom)
	s.taskctl(current, "dead-letters", "replay", "--queue=jobs", "--all", "--reason=repaired")
	s.awaitEmpty("jobs")
	finished()
	unfinished()
	s.awaitEmpty("jobs", "orders", "transactions")

	for _, queue := range []string{"jobs", "orders", "transactions"} {
		if dead := s.deadLetters(queue); len(dead) > 0 {
			t.Errorf("%s has dead letters: %v", queue, dead)
		}
	}
	s.wantOneEffect("pay/retrying", "pay/rejected")
	s.wantCalls(1, "pay/text", "pay/uuid", "pay/number", "pay/binary", "pay/uuid-correlation", "pay/number-correlation", "pay/binary-correlation",
		"pay/uuid-property", "pay/number-property", "pay/binary-property", "pay/uri-property", "pay/quoted", "pay/string", "pay/payload", "pay/bom", "pay/KÃ¶ln")
	s.wantCalls(0, "pay/Köln")
	if got := s.balance("a"); got != 523 {
		t.Errorf("the balance is %d, want 500 + 20 + 3", got)
	}
}

// produced is a test message, with methods that set its fields.
type produced struct {
	*azservicebus.AMQPAnnotatedMessage
}

func job(name string) produced {
	m := produced{&azservicebus.AMQPAnnotatedMessage{Properties: &azservicebus.AMQPAnnotatedMessageProperties{MessageID: name, Subject: new("Job/" + name)}}}
	return m.data(fmt.Sprintf(`{"name":%q}`, name))
}

func (m produced) id(id any) produced          { m.Properties.MessageID = id; return m }
func (m produced) correlation(id any) produced { m.Properties.CorrelationID = id; return m }
func (m produced) property(id any) produced {
	m.ApplicationProperties = map[string]any{"id": id}
	return m
}

func (m produced) data(body string) produced {
	m.Body = azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{[]byte(body)}}
	return m
}

// text sets the body to an AMQP string and declares the charset ISO-8859-1. An AMQP string is always UTF-8, but
// release 0.2.0 wrongly converted it from the declared charset.
func (m produced) text(body string) produced {
	m.Body, m.Properties.ContentType = azservicebus.AMQPAnnotatedMessageBody{Value: body}, new("application/json; charset=iso-8859-1")
	return m
}

func (s *system) sendAMQP(queue string, messages ...produced) {
	s.t.Helper()
	s.withBus(func(client *azservicebus.Client) {
		sender, err := client.NewSender(queue, nil)
		must(s.t, err)
		for _, m := range messages {
			must(s.t, sender.SendAMQPAnnotatedMessage(s.t.Context(), m.AMQPAnnotatedMessage, nil))
		}
	})
}
