package holdfast

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"time"
	"unicode/utf8"
)

// A JobResult states what a publish with a [PublishOptions.JobID] has done.
type JobResult string

// After JobKept and JobInFlight, nothing was stored, and the reported message id is that of the existing job.
const (
	JobCreated  JobResult = "created"
	JobKept     JobResult = "kept"
	JobReplaced JobResult = "replaced"
	JobInFlight JobResult = "in_flight"
)

// A Job is a pending or finished message that has a job id.
type Job struct {
	ID      string    // the message id
	State   string    // "waiting", "delayed", "retrying", "in_flight" or "finished"
	ReadyAt time.Time // the time from which a pending job can be delivered

	// The remaining fields are zero unless the job has finished.
	Outcome    string // for example "acked", "dead" or "cancelled"
	FinishedAt time.Time
	Attempts   int
	Duration   time.Duration // the time from the last delivery to the outcome
	Consumer   string        // empty without the inspect or manage permission
	LastError  string        // empty without the inspect or manage permission
}

// GetJob looks up the pending job with this id, or else the last one that has finished. It returns [ErrNoSuchJob] if
// the queue has no record of either.
func (q *Queue) GetJob(ctx context.Context, jobID string) (Job, error) {
	var result struct {
		Job
		ReadyMs    int64  `json:"ready_ms"`
		FinishedMs int64  `json:"finished_ms"`
		DurationMs int64  `json:"duration_ms"`
		ErrorText  string `json:"last_error"`
	}
	err := q.call(ctx, "job show", jobID, fields{"job": jobID}, &result)
	result.ReadyAt, result.FinishedAt = timeOf(result.ReadyMs), timeOf(result.FinishedMs)
	result.Duration, result.LastError = time.Duration(result.DurationMs)*time.Millisecond, result.ErrorText
	return result.Job, err
}

// CancelJob deletes a pending job. It returns [ErrNoSuchJob] or [ErrJobInFlight] if it is too late for that.
func (q *Queue) CancelJob(ctx context.Context, jobID string) error {
	return q.changeJob(ctx, "job cancel", jobID, fields{})
}

// CancelJobInFlight works like [Queue.CancelJob], but also deletes a job in flight, and cancels its handler's context.
func (q *Queue) CancelJobInFlight(ctx context.Context, jobID string) error {
	return q.changeJob(ctx, "job cancel", jobID, fields{"in-flight": true})
}

// RescheduleJob changes the delivery time of a pending job. It returns the same errors as [Queue.CancelJob].
func (q *Queue) RescheduleJob(ctx context.Context, jobID string, deliverAt time.Time) error {
	return q.changeJob(ctx, "job reschedule", jobID, fields{"at": deliverAt.UTC().Format("2006-01-02T15:04:05.000Z")})
}

// RescheduleJobAfter works like [Queue.RescheduleJob], with a delay from now that is rounded up to whole seconds.
func (q *Queue) RescheduleJobAfter(ctx context.Context, jobID string, delay time.Duration) error {
	return q.changeJob(ctx, "job reschedule", jobID, fields{"delay": wholeSeconds(max(delay, 0))})
}

// The request id lets the server recognize a retry, which could otherwise change a newer job with the same id.
func (q *Queue) changeJob(ctx context.Context, cmd, jobID string, request fields) error {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		return errorf(CodeInvalid, "%s %s: cannot create a request id: %w", cmd, jobID, err)
	}
	request["job"], request["request-id"] = jobID, hex.EncodeToString(id[:])
	return q.call(ctx, cmd, jobID, request, nil)
}

// call sends a command for the job or schedule with this name, and decodes the reply into result unless that is nil.
func (d Destination) call(ctx context.Context, cmd, name string, request fields, result any) error {
	if d.client.closed.Err() != nil {
		return ErrClosed
	}
	request["cmd"], request[d.target.kind] = cmd, d.target.name
	for key, value := range request {
		if text, ok := value.(string); ok && !utf8.ValidString(text) { // JSON would silently replace the bytes.
			return errorf(CodeInvalid, "%s %q: %s must be UTF-8 text", cmd, name, key)
		}
	}
	reply, err := d.client.config.runCommand(ctx, encode(request))
	if err != nil {
		return err
	} else if reply.Code != 0 {
		return errorf(reply.Code, "%s %s: %s", cmd, name, reply.Reason)
	}
	if result != nil && json.Unmarshal(reply.Result, result) != nil {
		return errorf(CodeConnection, "%s %s: the reply is invalid", cmd, name)
	}
	return nil
}
