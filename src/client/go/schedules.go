package holdfast

import (
	"context"
	"time"
)

// ScheduleOptions describes a schedule. Set either Cron or Every.
type ScheduleOptions struct {
	Cron        string        // a cron expression, such as "0 2 * * *"
	TimeZone    string        // the zone of Cron, such as "Europe/Berlin". The default is UTC.
	Every       time.Duration // an interval of up to 366 days, in whole seconds
	SkipOverlap bool          // skips an occurrence while the previous message is unfinished

	Key, Kind, Subject string            // as in [PublishOptions]
	Attributes         map[string]string // as in [PublishOptions]
}

// A ScheduleStatus describes the progress of a schedule.
type ScheduleStatus struct {
	State              string    // "active", "paused" or "failing"
	Failure            string    // the reason why the schedule cannot publish
	NextAt             time.Time // the next occurrence, or zero if the schedule is paused
	LastAt             time.Time // the time of the last message, or zero
	LastID             string    `json:"last_id"` // the id of the last message
	Published, Skipped uint64    // the numbers of occurrences
	Created, Changed   bool      // the effect of [Destination.DeclareSchedule]
}

// DeclareSchedule makes the cluster publish body, which must be UTF-8 text, at each occurrence. It creates the schedule
// or replaces its definition. An equal definition changes nothing, and a paused schedule stays paused.
func (d Destination) DeclareSchedule(
	ctx context.Context, name string, body []byte, options ScheduleOptions,
) (ScheduleStatus, error) {
	request := fields{"name": name, "body": string(body)}
	for key, text := range map[string]string{
		"cron": options.Cron, "time-zone": options.TimeZone,
		"key": options.Key, "kind": options.Kind, "subject": options.Subject,
	} {
		if text != "" {
			request[key] = text
		}
	}
	if options.Every%time.Second != 0 {
		return ScheduleStatus{}, errorf(CodeInvalid, "the option Every must be whole seconds, not %v", options.Every)
	}
	if options.Every != 0 {
		request["every"] = wholeSeconds(options.Every)
	}
	if len(options.Attributes) > 0 {
		request["attributes"] = options.Attributes
	}
	if options.SkipOverlap {
		request["overlap"] = "skip"
	}
	return d.scheduleStatus(ctx, "schedule declare", name, request)
}

// GetSchedule returns the status of a schedule, or [ErrNotFound].
func (d Destination) GetSchedule(ctx context.Context, name string) (ScheduleStatus, error) {
	return d.scheduleStatus(ctx, "schedule show", name, fields{"name": name})
}

// PauseSchedule stops a schedule until [Destination.ResumeSchedule]. The occurrences in between are dropped.
func (d Destination) PauseSchedule(ctx context.Context, name string) error {
	return d.call(ctx, "schedule pause", name, fields{"name": name}, nil)
}

// ResumeSchedule continues a paused schedule with its next occurrence.
func (d Destination) ResumeSchedule(ctx context.Context, name string) error {
	return d.call(ctx, "schedule resume", name, fields{"name": name}, nil)
}

// DeleteSchedule deletes a schedule, but not its messages. It returns [ErrNotFound] if the schedule is already gone,
// which can also be the result of the library's own retry.
func (d Destination) DeleteSchedule(ctx context.Context, name string) error {
	return d.call(ctx, "schedule delete", name, fields{"name": name}, nil)
}

func (d Destination) scheduleStatus(ctx context.Context, cmd, name string, request fields) (ScheduleStatus, error) {
	var result struct {
		ScheduleStatus
		NextMs int64 `json:"next_ms"`
		LastMs int64 `json:"last_ms"`
	}
	err := d.call(ctx, cmd, name, request, &result)
	result.NextAt, result.LastAt = timeOf(result.NextMs), timeOf(result.LastMs)
	return result.ScheduleStatus, err
}
