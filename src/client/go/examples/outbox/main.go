// A transactional outbox. A database and a queue cannot share a transaction, so a crash between a commit and a publish
// would lose the job. This program stores the job in the same transaction as the data, and publishes it afterwards.
//
//	go run ./outbox register ada@example.org    # stores a user and a job, without contacting Holdfast
//	go run ./outbox relay                       # publishes the stored jobs; run it periodically
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"

	_ "github.com/mattn/go-sqlite3"

	"holdfast.example/holdfast"
)

const schema = `
	CREATE TABLE IF NOT EXISTS users (email TEXT PRIMARY KEY);
	CREATE TABLE IF NOT EXISTS outbox (position INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, job BLOB NOT NULL);`

func register(db *sql.DB, email string) error {
	job, err := json.Marshal(map[string]string{"to": email})
	if err != nil {
		return err
	}
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.Exec("INSERT INTO outbox (id, job) VALUES (hex(randomblob(16)), ?)", job); err != nil {
		return err
	}
	if _, err := tx.Exec("INSERT INTO users (email) VALUES (?)", email); err != nil {
		return err
	}
	return tx.Commit()
}

// oldestJobs gives each message a deduplication id. If the relay crashes before it deletes a row, the next run
// publishes the row again. The id prevents a second job, provided that the run is within the queue's dedup-window-secs.
func oldestJobs(db *sql.DB) (jobs []holdfast.Outgoing, _ error) {
	rows, err := db.Query("SELECT id, job FROM outbox ORDER BY position LIMIT 100")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var job holdfast.Outgoing
		job.Options.Attributes = map[string]string{"content-type": "application/json"}
		if err := rows.Scan(&job.Options.DedupID, &job.Body); err != nil {
			return nil, err
		}
		jobs = append(jobs, job)
	}
	return jobs, rows.Err()
}

// relay publishes the stored jobs, and deletes each one that the cluster has confirmed.
func relay(ctx context.Context, db *sql.DB, queue string) error {
	client, err := holdfast.Connect(ctx, holdfast.Options{})
	if err != nil {
		return err
	}
	defer client.Close()
	emails, err := client.DeclareQueue(ctx, queue, holdfast.Settings{"max-deliveries": 5})
	if err != nil {
		return err
	}
	for {
		jobs, err := oldestJobs(db)
		if err != nil || len(jobs) == 0 {
			return err
		}
		results, err := emails.PublishMany(ctx, jobs)
		for i, result := range results {
			if result.Err == nil {
				_, deleteErr := db.Exec("DELETE FROM outbox WHERE id = ?", jobs[i].Options.DedupID)
				err = errors.Join(err, deleteErr)
			}
		}
		if err != nil {
			return err
		}
		fmt.Printf("published %d jobs\n", len(jobs))
	}
}

func run(database, queue string) error {
	db, err := sql.Open("sqlite3", database)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.Exec(schema); err != nil {
		return err
	}
	switch {
	case flag.Arg(0) == "register" && flag.NArg() == 2:
		return register(db, flag.Arg(1))
	case flag.Arg(0) == "relay":
		return relay(context.Background(), db, queue)
	}
	return errors.New("usage: outbox register EMAIL | relay")
}

func main() {
	database := flag.String("database", "shop.db", "the path of the SQLite database")
	queue := flag.String("queue", "emails", "the name of the queue")
	flag.Parse()
	if err := run(*database, *queue); err != nil {
		log.Fatal(err)
	}
}
