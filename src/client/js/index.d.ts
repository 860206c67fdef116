// The API of the Holdfast client library. Every duration is in seconds, and its name ends in Secs.
// Every failure is a HoldfastError.

/**
 * Returns a client after one of the nodes has accepted the access key. One client serves any number of queues and
 * topics, so an application normally needs only one.
 *
 * @example
 * const client = await connect(); // Uses HOLDFAST_URL, HOLDFAST_ACCESS_KEY and HOLDFAST_CA.
 * const jobs = await client.declareQueue("jobs");
 * await jobs.publish({ to: "ada@example.org" });
 * await jobs.consume((message) => console.log(message.json()));
 */
export function connect(options?: ClientOptions): Promise<Client>;

export interface ClientOptions {
  /** The nodes as `wss://HOST:PORT`, in an array or separated by commas. The default is HOLDFAST_URL. */
  urls?: string | string[];
  /** The access key, as `ID:SECRET` or as an object. The default is HOLDFAST_ACCESS_KEY. */
  accessKey?: string | { id: string; secret: string };
  /** The CA to trust, as the path or contents of a PEM file. The default is HOLDFAST_CA, or else Node's own CAs. */
  ca?: string | Uint8Array;
  /** The name under which operators see this client. The default is `HOSTNAME:PID`. */
  name?: string;
  /** Receives handler failures, outages and lost sessions. By default they are written to standard error. */
  logger?: Logger;
  /** Receives every connection event, for example to update a health check. */
  listener?: (event: ClientEvent) => void;
  /** Whether to create OpenTelemetry spans if `@opentelemetry/api` is installed. The default is true. */
  telemetry?: boolean;
  /** The time limit for connect() and for each declaration. The default is 15. */
  connectTimeoutSecs?: number;
  /**
   * A publish fails with Code.TIMEOUT if no message of its queue or topic is confirmed for this time. The default is 10,
   * and Infinity removes the limit.
   */
  publishTimeoutSecs?: number;
  /** How long publishers and consumers try to reconnect before they fail. The default is no limit. */
  outageTimeoutSecs?: number;
  /** How long a shutdown waits for running handlers before it cancels them. The default is 20. */
  gracePeriodSecs?: number;
  /** How long a shutdown then waits for the confirmation of acks and publishes. The default is 10. */
  closeTimeoutSecs?: number;
  /** The maximum number of messages that are sent but not confirmed, for each destination. The default is 1000. */
  maxPending?: number;
  /**
   * The heartbeat interval. A connection is replaced after three intervals without input, or after one if a request is
   * pending. The default is 2.
   */
  heartbeatSecs?: number;
}

/** `console`, pino and winston all have this interface. */
export interface Logger {
  info(text: string): void;
  warn(text: string): void;
  error(text: string): void;
}

export interface ClientEvent {
  /** Each failed connection attempt also reports `disconnected`. */
  type: "connected" | "disconnected" | "session-lost";
  /** The queue or topic of the connection. It is missing during connect() and declarations. */
  queue?: string;
  url?: string;
  error?: HoldfastError;
}

export class Client {
  /**
   * Creates a client that reads the environment and connects at its first use, so that a web server can be built and
   * started without the cluster. That use reports a missing or invalid `urls`, `accessKey` or `ca`.
   */
  constructor(options?: ClientOptions);
  /** Returns a handle for an existing queue or subscription, without any network traffic. `T` is its JSON type. */
  queue<T = any>(name: string): Queue<T>;
  /** Returns a handle for an existing topic, without any network traffic. */
  topic<T = any>(name: string): Topic<T>;
  /**
   * Creates the queue if it does not exist, which requires the admin permission. An existing queue is never changed.
   * If its settings differ from the requested ones, the library logs a warning.
   */
  declareQueue<T = any>(name: string, settings?: Settings): Promise<Queue<T>>;
  /** Creates the topic if it does not exist, in the same way as declareQueue(). */
  declareTopic<T = any>(name: string, settings?: Settings): Promise<Topic<T>>;
  /** Creates a queue with a dead-letter queue and subscribes it to a topic, unless the queue exists. */
  declareSubscription<T = any>(name: string, options: SubscriptionOptions): Promise<Queue<T>>;
  /**
   * Subscribes an existing queue to a topic, unless it is already subscribed. A queue can be bound to many topics.
   * An existing subscription is never changed. If its filter or form differs, the library logs a warning.
   */
  bind(queue: string, options: BindOptions): Promise<void>;
  /**
   * Makes the delayed or retrying message with this id ready now, which requires the manage permission. Does nothing if
   * the message is already ready or in flight.
   */
  promote(queue: string, id: string): Promise<void>;
  /**
   * Stops all consumers as Consumer.stop() does, waits for pending publishes, and closes the connections. Handlers may
   * still publish while they finish. Fails with Code.TIMEOUT if something is unconfirmed after `closeTimeoutSecs`.
   * A handler may call close() but must not await it.
   */
  close(): Promise<void>;
}

/** The settings of holdfastctl(8), such as `maxDeliveries` for `max-deliveries`. Both spellings are accepted. */
export interface Settings {
  /** The number of attempts after which a message is dead-lettered. The default, "auto", allows 20 failures. */
  maxDeliveries?: number | "auto" | "unlimited";
  /** The delay of the first retry. It doubles with each retry, up to `retryDelayMaxSecs`. */
  retryDelaySecs?: number | string;
  retryDelayMaxSecs?: number | string;
  /** The server revokes a message that has been in flight for this long. The default is 0, which means never. */
  ackTimeoutSecs?: number | string;
  /** The server disconnects a consumer that has sent no heartbeat for this long. The default is 300. */
  consumerTimeoutSecs?: number | string;
  /** The durability of messages that specify none. The default is 2. */
  defaultDurability?: 0 | 1 | 2;
  /** With `ordered`, the messages of one message key are handled one at a time and in order. */
  keyMode?: "none" | "ordered" | "limit" | "fair" | "auto";
  /** How many messages of one key are handled at once if `keyMode` is `limit`, `fair` or `auto`. */
  keyLimit?: number | "unlimited";
  /** The maximum rate of deliveries to all consumers together, such as `"10/s"`, `"500/d"` or `"1/10m"`. */
  deliveryRate?: string;
  /** How many messages `deliveryRate` allows at once. The default is 0, which spaces the deliveries evenly. */
  deliveryBurst?: number;
  /** Like `deliveryRate` and `deliveryBurst`, for each message key. */
  keyDeliveryRate?: string;
  keyDeliveryBurst?: number;
  [setting: string]: unknown;
}

export interface BindOptions {
  /** The name of the topic. */
  topic: string;
  /** Selects messages of these kinds. The default is all kinds. */
  kinds?: string[];
  /** Selects messages whose subject starts with this path. */
  prefix?: string;
  /** Starts a new subscription with the archived messages since this time, such as "2h ago". */
  from?: string;
  /** An SNS filter policy. It cannot be combined with `kinds` or `prefix`. */
  policy?: object | string;
  /** The part of a message that `policy` tests. The default is "attributes". */
  policyScope?: "attributes" | "body";
  /** The delivery form. The default is "native". */
  form?: "native" | "raw" | "sns";
}

export interface SubscriptionOptions extends BindOptions, Settings {}

/** A string is sent as text and a Uint8Array as binary data. Any other value is sent as JSON. */
export type Body<T> = T | string | Uint8Array;

export interface Topic<T = any> {
  readonly name: string;
  /**
   * Resolves with the message id when the cluster has confirmed the message. Messages are stored once and in call
   * order. During an outage, the call fails after `timeoutSecs`, and the error states whether the message may be stored.
   */
  publish(body: Body<T>, options?: PublishOptions): Promise<string>;
  /** Works like publish(), and also reports whether the message was a duplicate, and the effect of a job id. */
  publishWithResult(body: Body<T>, options?: PublishOptions): Promise<Confirm>;
  /**
   * Publishes the messages in order, without waiting for each confirmation. Resolves with one result for each message,
   * so check each for an `error`. `options` has the defaults for all messages. After a timeout, the rest fail too.
   */
  publishMany(
    messages: Iterable<{ body: Body<T> } & Omit<PublishOptions, "timeoutSecs">>,
    options?: PublishOptions,
  ): Promise<PublishResult[]>;
  /**
   * Resolves when fewer than `maxPending` messages are unconfirmed. If a loop does not await publish(), it should await
   * ready() to limit its memory use.
   */
  ready(): Promise<void>;
  /**
   * Makes the cluster publish a text or JSON body at each occurrence. Creates the schedule or replaces its definition.
   * An equal definition changes nothing, and a paused schedule stays paused.
   */
  declareSchedule(
    name: string,
    body: T | string,
    options: ScheduleOptions,
  ): Promise<ScheduleStatus & { created: boolean; changed: boolean }>;
  /** Resolves with null if the schedule does not exist. */
  getSchedule(name: string): Promise<ScheduleStatus | null>;
  /** Stops a schedule until resumeSchedule(). The occurrences in between are dropped. */
  pauseSchedule(name: string): Promise<void>;
  /** Continues a paused schedule with its next occurrence. */
  resumeSchedule(name: string): Promise<void>;
  /** Resolves with false if the schedule is already gone, which can also be the result of the library's own retry. */
  deleteSchedule(name: string): Promise<boolean>;
}

/** Set either `cron` or `everySecs`. */
export interface ScheduleOptions extends Pick<PublishOptions, "key" | "kind" | "subject" | "attributes"> {
  /** A cron expression, such as "0 2 * * *". */
  cron?: string;
  /** The zone of `cron`, such as "Europe/Berlin". The default is UTC. */
  timeZone?: string;
  /** An interval of up to 366 days, in whole seconds. */
  everySecs?: number;
  /** Skips an occurrence while the previous message is unfinished. */
  skipOverlap?: boolean;
}

export interface ScheduleStatus {
  state: "active" | "paused" | "failing";
  /** The reason why the schedule cannot publish. */
  failure?: string;
  /** The next occurrence, unless the schedule is paused. */
  nextAt?: Date;
  lastAt?: Date;
  /** The id of the last message. */
  lastId?: string;
  published: number;
  skipped: number;
}

export interface PublishOptions {
  /** The message key, of 1 to 128 bytes. The queue's `key-mode` determines its effect. */
  key?: string;
  attributes?: Record<string, string>;
  /** The time before the first delivery, up to 365 days. The default is the queue's `delay-secs`. */
  delaySecs?: number;
  /** The time of the first delivery, instead of `delaySecs`. A past time means now. */
  deliverAt?: Date;
  /** An id of 1 to 128 bytes that is unique among a queue's pending jobs. If it is in use, nothing is stored. */
  jobId?: string;
  /** Replaces the pending job that has `jobId`. If that job is running, its handler's signal fires. */
  replace?: boolean;
  /** The time after which the message expires. */
  ttlSecs?: number;
  /** 0: in the leader's memory. 1: written by a quorum. 2: fsynced by a quorum. The default is the queue's. */
  durability?: 0 | 1 | 2;
  /** From 1 (first) to 16. The default is 8. */
  priority?: number;
  /** Another publish with this id within the queue's `dedup-window-secs` stores nothing and returns the first id. */
  dedupId?: string;
  /** A label that subscriptions can filter on, such as "article". */
  kind?: string;
  /** A path that subscriptions can filter on, such as "news/sport". */
  subject?: string;
  /** Encodes even a string body as JSON. */
  json?: boolean;
  /** Replaces the client's `publishTimeoutSecs` for this call. */
  timeoutSecs?: number;
  /** Aborts the publish with Code.TIMEOUT. The message is not resent, but it may already be stored. */
  signal?: AbortSignal;
}

export interface Confirm {
  id: string;
  /** True if nothing was stored because of the deduplication id. `id` is then that of the first message. */
  isDuplicate: boolean;
  /** The effect of `jobId`. After "kept" and "in_flight", nothing was stored, and `id` is that of the existing job. */
  job?: "created" | "kept" | "replaced" | "in_flight";
  /** Present if the replaced job was in flight. */
  started?: true;
}

export type PublishResult =
  | (Confirm & { error?: undefined })
  | { id?: undefined; isDuplicate?: undefined; job?: undefined; started?: undefined; error: HoldfastError };

export interface Queue<T = any> extends Topic<T> {
  /**
   * Starts a consumer that calls the handler for each message, and resolves when the consumer has logged in.
   *
   * If the handler returns, the message is acknowledged. If it throws Reject, the message is dead-lettered. If it
   * throws Retry or any other error, the message is retried. Other errors are also logged.
   */
  consume(handler: (message: Message<T>) => unknown, options?: ConsumeOptions): Promise<Consumer>;
  /**
   * Starts a consumer that calls the handler with several messages at a time. The handler's result applies to all
   * messages that it has not settled individually.
   */
  consumeBatch(
    handler: (messages: Message<T>[], signal: AbortSignal) => unknown,
    options?: BatchOptions,
  ): Promise<Consumer>;
  /** Resolves with the pending job that has this id, or else the last finished one on record, or null. */
  getJob(jobId: string): Promise<Job | null>;
  /** Deletes a pending job. A job in flight is deleted only with `inFlight`, and its handler's signal then fires. */
  cancelJob(jobId: string, options?: { inFlight?: boolean }): Promise<"cancelled" | "not_found" | "in_flight">;
  /** Changes the delivery time of a pending job, unless it is in flight. */
  rescheduleJob(
    jobId: string,
    options: { deliverAt: Date } | { delaySecs: number },
  ): Promise<"rescheduled" | "not_found" | "in_flight">;
}

/** A pending or finished message that has a job id. */
export interface Job {
  /** The message id. */
  id: string;
  state: "waiting" | "delayed" | "retrying" | "in_flight" | "finished";
  /** The time from which a pending job can be delivered. */
  readyAt?: Date;
  /** For example "acked", "dead" or "cancelled". Only a finished job has this and the following fields. */
  outcome?: string;
  finishedAt?: Date;
  attempts?: number;
  /** The seconds from the last delivery to the outcome. */
  durationSecs?: number;
  /** Requires the inspect or manage permission. */
  consumer?: string;
  /** Requires the inspect or manage permission. */
  lastError?: string;
}

export interface ConsumeOptions {
  /** The maximum number of concurrent handler calls. The default is 1. */
  concurrency?: number;
  /** The number of further messages that may wait in the consumer for a free handler. The default is 0. */
  prefetch?: number;
  /** After this time, the handler's signal aborts and the message is retried. The default is no limit. */
  timeoutSecs?: number;
  /**
   * If this is true, returning does not acknowledge. The message counts towards `concurrency` until the application
   * settles it.
   */
  manualAck?: boolean;
}

export interface BatchOptions extends ConsumeOptions {
  /** The maximum number of messages in a batch. The default is 10. */
  maxSize?: number;
  /** How long the first message of a batch waits for more messages. The default is 1. */
  maxWaitSecs?: number;
}

export interface Consumer {
  /**
   * Resolves when the consumer has been stopped. Rejects if it cannot continue, for example because its queue was
   * deleted. If the application does not handle that rejection, Node.js ends the process.
   */
  readonly done: Promise<void>;
  /**
   * Takes no more messages and waits for the running handlers. After `gracePeriodSecs`, it aborts their signals and
   * requeues their messages. A handler may call stop() but must not await it.
   */
  stop(): Promise<void>;
}

export interface Message<T = any> {
  readonly id: string;
  /** The name of the queue or subscription that delivered the message. */
  readonly queue: string;
  readonly body: string | Uint8Array;
  readonly key?: string;
  readonly attributes: Record<string, string>;
  /** The number of this delivery, starting at 1. */
  readonly deliveries: number;
  /** The time at which the server received the message. */
  readonly receivedAt: Date;
  /**
   * Aborts when the handler's result no longer counts. The code of its `reason` is TIMEOUT after the handler's timeout,
   * REVOKED after a revocation or a lost session, and CLOSED after the grace period of a shutdown. The handler counts
   * towards `concurrency` until it returns. The messages of a batch share one signal.
   */
  readonly signal: AbortSignal;

  /** The message's number in its topic. This field and the following ones exist only in messages from a topic. */
  readonly sequenceNumber?: number;
  readonly kind?: string;
  readonly subject?: string;
  readonly acceptedAt?: Date;
  /** Whether a replay delivered the message. */
  readonly replayed?: boolean;
  /** The delivery count, reason and time of a message in a subscription's dead-letter queue. */
  readonly deadDeliveries?: number;
  readonly deadReason?: string;
  readonly deadAt?: Date;

  /** Returns the body as text. A binary body is decoded as UTF-8. */
  text(): string;
  /** Parses the body as JSON. Throws a SyntaxError if it is not JSON. */
  json(): T;
  /**
   * Adds a message that is published atomically with this message's ack, so that a pipeline step takes effect exactly
   * once. The call sends nothing. If this message is retried, rejected or revoked, the added messages are discarded. If
   * the server rejects one of them, none is published, and the library logs the error and retries this message.
   *
   * When a batch handler returns, the messages that it has not settled and their added messages form one atomic
   * request. Throws INVALID if the application has already settled this message.
   */
  publishOnAck<U>(
    destination: Topic<U>,
    body: Body<U>,
    options?: Omit<PublishOptions, "signal" | "timeoutSecs" | "jobId" | "replace">,
  ): void;
  /** Acknowledges the message. Like retry() and reject(), returns false if it is already settled or revoked. */
  ack(): boolean;
  /** Requests a new delivery, after `afterSecs` seconds or else after the queue's backoff. */
  retry(reason?: string, options?: { afterSecs?: number }): boolean;
  /** Postpones the message by `afterSecs` seconds without using an attempt. */
  snooze(reason: string, options: { afterSecs: number; holdQueue?: boolean }): boolean;
  /** Dead-letters the message. */
  reject(reason?: string): boolean;
}

/** A handler throws this to retry its message without logging an error. It counts towards `max-deliveries`. */
export class Retry extends Error {
  /** `afterSecs` is the delay, of up to 365 days. The default is the queue's backoff. */
  constructor(reason?: string, options?: { afterSecs?: number });
  readonly afterSecs?: number;
}

/** A handler throws this to postpone its message. It uses no attempt and does not count as a delivery. */
export class Snooze extends Error {
  /** `afterSecs` is the delay, from one second to 365 days. `holdQueue` stops the whole queue as long, up to an hour. */
  constructor(reason: string, options: { afterSecs: number; holdQueue?: boolean });
  readonly afterSecs: number;
  readonly holdQueue: boolean;
}

/** A handler throws this to dead-letter its message. */
export class Reject extends Error {
  constructor(reason?: string, options?: { cause?: unknown });
}

export class HoldfastError extends Error {
  constructor(code: number, reason: string, options?: { cause?: unknown });
  /** A value of Code, or another code from FAILURE CODES in holdfast-protocol(7). */
  readonly code: number;
  readonly reason: string;
}

export const Code: {
  /** The access key is unknown or has expired, or its secret is wrong. */
  readonly WRONG_LOGIN: 107;
  /** The queue has reached `max-messages`. */
  readonly QUEUE_FULL: 210;
  /** The queue has reached `max-messages-memory`. */
  readonly QUEUE_MEMORY_FULL: 211;
  /** The queue or topic does not exist. */
  readonly NO_SUCH_QUEUE: 600;
  /** The message exceeds the queue's `max-message-bytes`. */
  readonly TOO_LARGE: 605;
  /** An object such as a schedule does not exist. */
  readonly NOT_FOUND: 609;
  /** The access key lacks the permission. */
  readonly NOT_PERMITTED: 660;
  /** The access key has used its share of the server's memory. */
  readonly MEMORY_SHARE: 649;
  /** The access key has exceeded its quota `max-connections`. */
  readonly QUOTA_CONNECTIONS: 670;
  /** The access key has exceeded its quota `max-queues`. */
  readonly QUOTA_QUEUES: 673;
  /** The access key has exceeded its quota `max-stored-bytes`. */
  readonly QUOTA_STORED_BYTES: 674;
  /** The access key has exceeded its quota `max-publish-rate`. */
  readonly QUOTA_PUBLISH_RATE: 675;
  /** The access key has exceeded its quota `max-publish-bytes-rate`. */
  readonly QUOTA_PUBLISH_BYTES_RATE: 676;
  /** An argument or option is invalid. */
  readonly INVALID: 901;
  /** The client has been closed. */
  readonly CLOSED: 902;
  /** A timeout expired, or the operation was cancelled. */
  readonly TIMEOUT: 903;
  /** The server's certificate could not be verified. */
  readonly CERTIFICATE: 904;
  /** The message may or may not have been stored. */
  readonly UNCERTAIN: 905;
  /** A connection failed. Only the listener receives this code. */
  readonly CONNECTION: 906;
  /** The consumer no longer has the message. This code appears as the reason of a handler's signal. */
  readonly REVOKED: 907;
};
