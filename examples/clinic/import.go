package main

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"

	"oneeffect"
	"oneeffect/sqltx"
)

const rowsPerStep = maxRows / 100 // a round of a workflow has at most 200 steps

type (
	upload struct {
		ID   string `json:"id"`
		Rows int    `json:"rows"`
	}
	progress struct {
		Done int `json:"done"`
		Rows int `json:"rows"`
	}
	// skippedRow is a row that an import has not booked.
	skippedRow struct {
		Line   int    `json:"line"`
		ID     string `json:"id"`
		Reason string `json:"reason"`
	}
)

// startImport stores a valid file and starts its import. The task gets only the id, because the file has personal data.
func (c *clinic) startImport(ctx context.Context, id, file string) error {
	rows, err := parseFile(file)
	if err != nil {
		return err
	}
	if err := validateRows(rows); err != nil {
		return err
	}
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(file)))
	return c.inTransaction(ctx, func(tx *sql.Tx) error {
		created, err := changed(tx.ExecContext(ctx, `insert into imports values ($1, $2, $3) on conflict do nothing`, id, digest, file))
		if err != nil {
			return err
		}
		if created {
			return c.db.Start(ctx, tx, oneeffect.Start{Type: "import", Key: id, Payload: upload{ID: id, Rows: len(rows)}})
		}
		var first string
		if err := tx.QueryRowContext(ctx, `select digest from imports where id = $1`, id).Scan(&first); err != nil || first == digest {
			return err
		}
		return fmt.Errorf("%w: this id was used for another file: choose a new one", errConflict)
	})
}

// importFile books a hundred rows in each step. After a crash it continues at the first step that has not committed.
func (c *clinic) importFile(wf *oneeffect.Workflow[upload]) (struct{}, error) {
	for from, total := 0, wf.Payload.Rows; from < total; from += rowsPerStep {
		to := min(from+rowsPerStep, total)
		_, err := sqltx.RunStep(wf, c.db, fmt.Sprint("rows-", from), func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[upload]) (struct{}, error) {
			return struct{}{}, c.bookRows(ctx, tx, t.Payload.ID, from, to)
		})
		if err != nil {
			return struct{}{}, err
		}
		wf.SetProgress(progress{Done: to, Rows: total})
	}
	return sqltx.RunStep(wf, c.db, "discard", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[upload]) (struct{}, error) {
		_, err := tx.ExecContext(ctx, `update imports set file = '' where id = $1`, t.Payload.ID)
		return struct{}{}, err
	})
}

func (c *clinic) bookRows(ctx context.Context, tx *sql.Tx, id string, from, to int) error {
	var file string
	if err := tx.QueryRowContext(ctx, `select file from imports where id = $1`, id).Scan(&file); err != nil {
		return err
	}
	rows, err := parseFile(file)
	if err != nil {
		return oneeffect.Permanent(err)
	}
	for _, r := range rows[from:to] {
		if err := c.bookRow(ctx, tx, id, r); err != nil {
			return err
		}
	}
	return nil
}

// bookRow books a row of an import, or records why it cannot.
func (c *clinic) bookRow(ctx context.Context, tx *sql.Tx, id string, r row) error {
	if err := c.book(ctx, tx, r.booking); err != nil {
		return err
	}
	stored, err := readBooking(ctx, tx, r.ID)
	if err != nil || stored.sameVisit(r.booking) && stored.State == booked {
		return err
	}
	reason := "this id was used for another booking: choose a new one"
	if stored.sameVisit(r.booking) {
		reason = "this booking is " + stored.State + ": to book it again, choose a new id"
	}
	_, err = tx.ExecContext(ctx, `insert into skipped_rows values ($1, $2, $3, $4)`, id, r.line, r.ID, reason)
	return err
}

func (c *clinic) skippedRows(ctx context.Context, id string) (skipped []skippedRow, err error) {
	rows, err := c.pool.QueryContext(ctx, `select line, booking, reason from skipped_rows where import_id = $1 order by line`, id)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var r skippedRow
		if err := rows.Scan(&r.Line, &r.ID, &r.Reason); err != nil {
			return nil, err
		}
		skipped = append(skipped, r)
	}
	return skipped, rows.Err()
}
