package main

import (
	"database/sql"

	"oneeffect"
	"oneeffect/sqltx"
)

// apis has the base URLs of the two APIs. The payments API honours an Idempotency-Key for a day, and the other has none.
type apis struct{ payments, texts string }

type clinic struct {
	apis
	worker *oneeffect.Worker
	pool   *sql.DB
	db     *sqltx.DB
}

func newClinic(w *oneeffect.Worker, store database, urls apis) *clinic {
	return &clinic{apis: urls, worker: w, pool: store.pool, db: sqltx.New(w, store.pool, store.dialect)}
}

// consumeClinic names the queue. Every task brings its own key, so Format and Key apply only to a producer's messages.
func consumeClinic(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key = "clinic", oneeffect.FormatJSON, ".messageId"
	return cfg
}

// register labels each visit with its patient, for the erase.
func (c *clinic) register() {
	oneeffect.HandleWorkflow(c.worker, "visit", c.visit,
		oneeffect.WithLabels(func(v visit) map[string]string { return labels(v.Patient) }))
	oneeffect.HandleWorkflow(c.worker, "import", c.importFile)
}

func labels(patient string) map[string]string { return map[string]string{"patient": patient} }
