// Checks the queue operations of Alibaba's Go SDK, and prints "passed" at the end.
package main

import (
	"fmt"
	"os"
	"reflect"
	"strings"

	mns "github.com/aliyun/aliyun-mns-go-sdk"
)

var endpoint = os.Getenv("SMQ_ENDPOINT")

func equal(expected, actual any) {
	if !reflect.DeepEqual(expected, actual) {
		panic(fmt.Sprintf("expected %v, but got %v", expected, actual))
	}
}

func must[T any](value T, err error) T {
	equal(nil, err)
	return value
}

func fails(kind interface{ IsEqual(error) bool }, err error) {
	if err == nil || !kind.IsEqual(err) {
		panic(fmt.Sprintf("expected the error %v, but got %v", kind, err))
	}
}

// result calls one of the SDK's functions that deliver their result through channels.
func result[T any](call func(chan T, chan error)) (value T, err error) {
	values, errors := make(chan T, 1), make(chan error, 1)
	call(values, errors)
	select {
	case value = <-values:
	case err = <-errors:
	}
	return
}

func checkQueues(manager mns.AliQueueManager) {
	equal(nil, manager.CreateSimpleQueue("go-a"))
	equal(nil, manager.CreateQueueWithOptions("go-b", mns.WithDelaySeconds(5)))
	fails(&mns.ERR_MNS_QUEUE_ALREADY_EXIST_AND_HAVE_SAME_ATTR, manager.CreateSimpleQueue("go-a"))
	fails(&mns.ERR_MNS_QUEUE_ALREADY_EXIST, manager.CreateSimpleQueue("go-b"))
	equal(nil, manager.SetQueueAttributesWithOptions("go-a", mns.WithVisibilityTimeout(600)))
	attributes := must(manager.GetQueueAttributes("go-a"))
	equal(int32(600), attributes.VisibilityTimeout)

	page := must(manager.ListQueue("", 1, "go-"))
	equal([]mns.Queue{{QueueURL: endpoint + "/queues/go-a"}}, page.Queues)
	equal([]mns.Queue{{QueueURL: endpoint + "/queues/go-b"}}, must(manager.ListQueue(page.NextMarker, 1, "go-")).Queues)
	details := must(manager.ListQueueDetail("", 10, "go-")).Attrs
	equal(attributes, details[0])
	equal(int32(5), details[1].DelaySeconds)
}

func checkOneMessage(queue mns.AliMNSQueue) {
	receive := func(values chan mns.MessageReceiveResponse, errors chan error) { queue.ReceiveMessage(values, errors) }
	_, err := result(receive)
	fails(&mns.ERR_MNS_MESSAGE_NOT_EXIST, err)
	sent := must(queue.SendMessage(mns.MessageSendRequest{MessageBody: "<café & tea>"}))
	equal(sent.MessageId, must(result(queue.PeekMessage)).MessageId)
	received := must(result(receive))
	equal("<café & tea>", received.MessageBody)
	equal(int64(8), received.Priority)
	equal(nil, queue.DeleteMessage(must(queue.ChangeMessageVisibility(received.ReceiptHandle, 300)).ReceiptHandle))
	_, err = queue.SendMessage(mns.MessageSendRequest{MessageBody: strings.Repeat("x", 70000)})
	fails(&mns.ERR_MNS_INVALID_ARGUMENT, err)
}

func checkBatches(queue mns.AliMNSQueue) {
	sent := must(queue.BatchSendMessage(
		mns.MessageSendRequest{MessageBody: "later", Priority: 9}, mns.MessageSendRequest{MessageBody: "urgent", Priority: 1}))
	equal(2, len(sent.Messages))
	peeked := must(result(func(values chan mns.BatchMessageReceiveResponse, errors chan error) {
		queue.BatchPeekMessage(values, errors, 16)
	})).Messages
	received := must(result(func(values chan mns.BatchMessageReceiveResponse, errors chan error) {
		queue.BatchReceiveMessage(values, errors, 16, 10)
	})).Messages
	for _, messages := range [][]mns.MessageReceiveResponse{peeked, received} {
		equal([]string{"urgent", "later"}, []string{messages[0].MessageBody, messages[1].MessageBody})
	}
	must(queue.BatchDeleteMessage(received[0].ReceiptHandle))
	outcome, err := queue.BatchDeleteMessage(received[0].ReceiptHandle, received[1].ReceiptHandle)
	fails(&mns.ERR_MNS_BATCH_OP_FAIL, err)
	equal(1, len(outcome.FailedMessages))
	equal(received[0].ReceiptHandle, outcome.FailedMessages[0].ReceiptHandle)
}

func main() {
	// Version 1 of the SDK requires exactly four dots in the endpoint. The SDK's HTTP client removes the added path
	// segments from each request. The access key comes from the environment.
	client := mns.NewClient(endpoint + strings.Repeat("/.", 4-strings.Count(endpoint, ".")))
	manager, queue := mns.NewMNSQueueManager(client), mns.NewMNSQueue("go-a", client)
	checkQueues(manager)
	checkOneMessage(queue)
	checkBatches(queue)
	equal(nil, manager.DeleteQueue("go-a"))
	_, err := queue.BatchSendMessage(mns.MessageSendRequest{MessageBody: "lost"})
	fails(&mns.ERR_MNS_QUEUE_NOT_EXIST, err)
	fmt.Println("passed")
}
