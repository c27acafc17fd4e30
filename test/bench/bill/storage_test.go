package bill

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/measure"
)

// measureStorage counts one task's settled messages, the items that it leaves in Cosmos DB, and the request units
// for removing those items when they expire.
func measureStorage(t *testing.T, table *measure.Table) {
	for _, d := range []struct {
		name       string
		containers []string // nil on an existing queue
		run        func(site)
	}{
		{"init project", nil, func(s site) {
			s.startInitWorker("worker", idempotent, 0)
			s.send(1, 0)
		}},
		{"1 orchestrator", []string{"claims", "executions"}, func(s site) {
			s.startWorker(oneeffect.Config{ID: "worker"})
			api := s.startOrchestrator("orchestrator").Handler()
			time.Sleep(time.Minute) // let the orchestrator finish starting
			r := httptest.NewRequest(http.MethodPost, "/v1/executions", strings.NewReader(`{"type":"`+idempotent+`","payload":`+payload+`}`))
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Idempotency-Key", "order-1")
			api.ServeHTTP(httptest.NewRecorder(), r)
		}},
	} {
		withSite(t, func(s site) {
			settled := s.meter(func() { d.run(s); time.Sleep(time.Minute) }).completed
			var expiry float64
			for _, container := range d.containers {
				byteDays, units := s.expireTask(container)
				table.Row("a task, "+d.name+": byte-days in "+container, "per task", measure.Goal{}, "").Add(byteDays)
				expiry += units
			}
			if d.containers == nil {
				expiry = s.measureMarkers(table, d.name)
			}
			table.Row("a task, "+d.name+": settlements", "per task", measure.Goal{}, "").Add(float64(settled))
			table.Row("a task, "+d.name+": request units at expiry", "per task", measure.Goal{}, "").Add(expiry)
		})
	}
}

// expireTask deletes the only completed item of a container, as its TTL would. It returns the item's size multiplied
// by its retention in days, and the request units of the delete.
func (s site) expireTask(name string) (byteDays, units float64) {
	container, text := s.completedItem(name)
	properties, err := container.Read(s.Context(), nil)
	s.Must(err)
	item := struct {
		ID  string `json:"id"`
		TTL int32  `json:"ttl"`
	}{TTL: *properties.ContainerProperties.DefaultTimeToLive}
	s.Must(json.Unmarshal(text, &item))
	deleted, err := container.DeleteItem(s.Context(), azcosmos.NewPartitionKeyString(item.ID), item.ID, nil)
	s.Must(err)
	return float64(len(text)) * float64(item.TTL) / (24 * time.Hour).Seconds(), float64(deleted.RequestCharge)
}

// completedItem returns a completed item of a container.
func (s site) completedItem(name string) (*azcosmos.ContainerClient, []byte) {
	container, err := s.CosmosSDK("reader").NewContainer(cosmos.DefaultDatabase, name)
	s.Must(err)
	page, err := container.NewQueryItemsPager(`SELECT * FROM c WHERE c.status = "COMPLETED"`, azcosmos.NewPartitionKey(), nil).NextPage(s.Context())
	if s.Must(err); len(page.Items) == 0 {
		s.t.Fatalf("%s has no completed item", name)
	}
	return container, page.Items[0]
}
