// Publishes messages to an SNS topic with gocloud.dev, and receives them from SQS queues.
//
// Usage: program COUNT TOPIC_ARN QUEUE_URL...
//
// For each received message, the program prints a JSON line with the queue URL, the body and the metadata.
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

	"gocloud.dev/pubsub"
	_ "gocloud.dev/pubsub/awssnssqs"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// publish sends the messages concurrently, so that gocloud combines them into PublishBatch requests. Every third body
// is not valid UTF-8, which makes gocloud encode it in base64 and mark it with a message attribute.
func publish(ctx context.Context, topicARN string, count int) {
	topic, err := pubsub.OpenTopic(ctx, "awssns:///"+topicARN)
	check(err)
	var senders sync.WaitGroup
	for i := range count {
		body := []byte(fmt.Sprintf("café \"order\" <%d>", i))
		if i%3 == 0 {
			body = []byte{byte(i), 0, 0xff}
		}
		metadata := map[string]string{"index": strconv.Itoa(i), "kind": "Order Created"}
		senders.Go(func() { check(topic.Send(ctx, &pubsub.Message{Body: body, Metadata: metadata})) })
	}
	senders.Wait()
	check(topic.Shutdown(ctx))
}

// receive prints and acknowledges count messages. It returns the first message to the queue with a negative
// acknowledgement, so that message has to arrive a second time.
func receive(ctx context.Context, queueURL string, count int) {
	// gocloud always rebuilds the queue URL with the scheme https. The SDK takes the endpoint from the environment.
	_, hostAndPath, _ := strings.Cut(queueURL, "://")
	subscription, err := pubsub.OpenSubscription(ctx, "awssqs://"+hostAndPath)
	check(err)
	first, err := subscription.Receive(ctx)
	check(err)
	first.Nack()
	for range count {
		message, err := subscription.Receive(ctx)
		check(err)
		check(json.NewEncoder(os.Stdout).Encode(map[string]any{"queue": queueURL, "body": message.Body, "metadata": message.Metadata}))
		message.Ack()
	}
	check(subscription.Shutdown(ctx))
}

func main() {
	ctx := context.Background()
	count, err := strconv.Atoi(os.Args[1])
	check(err)
	publish(ctx, os.Args[2], count)
	for _, queueURL := range os.Args[3:] {
		receive(ctx, queueURL, count)
	}
}
