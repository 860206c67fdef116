// The load of the Go libraries. ../run describes the arguments and the output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hibiken/asynq"
	"holdfast.example/holdfast"
)

const chunk = 1000

type job struct {
	Data string `json:"data"`
}

var (
	library, mode, queue = os.Args[1], os.Args[2], os.Args[3]
	count, concurrency   = must(strconv.Atoi(os.Args[4])), must(strconv.Atoi(os.Args[5]))
	data                 = strings.Repeat("x", 100)

	lock       sync.Mutex // protects the next two variables
	done       int
	reportedAt time.Time
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func tick(amount int) {
	lock.Lock()
	defer lock.Unlock()
	if done += amount; time.Since(reportedAt) > 20*time.Millisecond || done == count {
		reportedAt = time.Now()
		fmt.Println(done)
	}
}

func body() []byte { return must(json.Marshal(job{data})) }

func handle(body []byte) error {
	defer tick(1)
	return json.Unmarshal(body, &job{})
}

func publish(one, many func()) {
	send, amount := many, chunk
	if mode == "one" {
		send, amount = one, 1
	}
	for done < count {
		send()
		tick(amount)
	}
}

func runHoldfast(ctx context.Context) {
	client := must(holdfast.Connect(ctx, holdfast.Options{}))
	defer client.Close()
	jobs := client.Queue(queue)
	if mode == "work" {
		handler := func(_ context.Context, message *holdfast.Message) error { return handle(message.Body) }
		log.Fatal(jobs.Consume(ctx, handler, holdfast.ConsumeOptions{Concurrency: concurrency}))
	}
	publish(func() { must(jobs.Publish(ctx, body(), holdfast.PublishOptions{})) }, func() {
		messages := make([]holdfast.Outgoing, chunk)
		for i := range messages {
			messages[i].Body = body()
		}
		must(jobs.PublishMany(ctx, messages))
	})
}

func runAsynq() {
	redis := asynq.RedisClientOpt{Addr: "127.0.0.1:" + os.Getenv("BENCH_REDIS_PORT")}
	if mode == "work" {
		config := asynq.Config{Concurrency: concurrency, Queues: map[string]int{queue: 1}, LogLevel: asynq.ErrorLevel}
		handler := func(_ context.Context, task *asynq.Task) error { return handle(task.Payload()) }
		log.Fatal(asynq.NewServer(redis, config).Run(asynq.HandlerFunc(handler)))
	}
	client := asynq.NewClient(redis)
	defer client.Close()
	one := func() { must(client.Enqueue(asynq.NewTask("job", body()), asynq.Queue(queue))) }
	publish(one, func() { // Asynq has no call for many tasks, so they share its pool of connections.
		var group sync.WaitGroup
		for range chunk {
			group.Go(one)
		}
		group.Wait()
	})
}

func main() {
	if library == "holdfast" {
		runHoldfast(context.Background())
	} else {
		runAsynq()
	}
}
