package consolesvc_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

func TestConsole_ShowsAStartWhoseMessageIsADeadLetter(t *testing.T) {
	withConsole(t, func(c *console) {
		const task = "?source=orders&key=7&messageType=ByPhone"
		c.send("orders")
		c.stopWorker()
		i := c.host("orders")
		reader := i.header("al", "read")
		c.call("POST /v1/task/start"+task, `{"type":"ship"}`, i.header("ivy", "submit")...)
		time.Sleep(time.Minute)
		c.expect(c.request("/sources/tasks?source=orders", nil, reader...), `href="/find?key=7"`, ">queued<")
		c.expect(c.request("/find?key=7", nil, reader...), "Waiting for a worker") // although only a start has used its type

		receiver, err := c.ServiceBusSDK("tool").NewReceiverForQueue("orders", nil)
		c.Must(err)
		messages, err := receiver.ReceiveMessages(c.Context(), 1, nil)
		c.Must(err)
		c.Must(receiver.DeadLetterMessage(c.Context(), messages[0], &azservicebus.DeadLetterOptions{Reason: new("Purged")}))
		c.Must(receiver.Close(c.Context()))
		for _, page := range []string{"/sources/tasks?source=orders", "/v1/tasks?source=orders", "/v1/task" + task} {
			c.expect(c.request(page, nil, reader...), "dead-lettered", `!"queued"`, "!>queued<")
		}
		c.expect(c.request("/find?key=7", nil, reader...), "Purged", "!Waiting for a worker")
	})
}
