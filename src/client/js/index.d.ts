// All times are in seconds.

/** Resolves when the queue is reachable at one of the addresses. publish() and consume() log in on first use. */
export function connect(addresses: string | string[], options: ConnectOptions): Promise<Queue>;

/** Returns an error that a handler can throw to dead-letter its message. */
export function reject(reason: string): Error;

export interface Queue {
  /** Resolves with the message id when the cluster confirms the message. Messages are stored in call order. */
  publish(body: string | Uint8Array, options?: PublishOptions): Promise<string>;
  /** Resolves when fewer than maxPending publishes are unconfirmed. Await it to apply back-pressure. */
  ready(): Promise<void>;
  /**
   * Calls the handler for each message until close() is called or the signal aborts. If the handler returns, the
   * message is acknowledged. If it throws, the message is retried later.
   */
  consume(options: ConsumeOptions, handler: (message: Message) => unknown): Promise<void>;
  /**
   * Waits for running handlers, acks and publishes, then logs out. A handler may call close() but must not await it.
   */
  close(): Promise<void>;
}

export type Login = { username: string; password: string };

export interface ConnectOptions {
  /** The path of a JSON credentials file, or the parsed contents of such a file. */
  login: string | Login | { publisher?: Login; subscriber?: Login };
  /** The certificate authority to trust, as the path or the contents of a PEM file. */
  ca?: string | Uint8Array;
  /** Receives connection events and handler failures. */
  listener?: (event: QueueEvent) => void;
  /** How long connect() tries to reach the queue. The default is 15. */
  connectTimeout?: number;
  /** How long publishers and consumers try to reconnect before they fail. The default is no limit. */
  outageTimeout?: number;
  /** How long close() waits for handlers and confirmations. The default is 30. */
  closeTimeout?: number;
  /** The maximum number of publishes that are sent but not confirmed. The default is 1000. */
  maxPending?: number;
  /** The heartbeat interval. A connection is closed after three intervals without input. The default is 2. */
  heartbeat?: number;
}

export interface PublishOptions {
  key?: string;
  attributes?: Record<string, string>;
  traceparent?: string;
  delay?: number;
  ttl?: number;
  durability?: 0 | 1 | 2;
  priority?: number;
  dedupid?: string;
  kind?: string;
  topic?: string;
  /** Aborts the publish with Code.TIMEOUT. The message is not resent, but it may already be stored. */
  signal?: AbortSignal;
}

export type ConsumeOptions = { capacity?: number; retryDelay?: number; signal?: AbortSignal };

export interface Message {
  id: string;
  body: string | Uint8Array;
  key?: string;
  attributes: Record<string, string>;
  traceparent?: string;
  deliveries: number;
  receivedAt: Date;
  // The remaining fields apply to messages that were published to a topic.
  sequenceNumber?: number;
  kind?: string;
  topic?: string;
  acceptedAt?: Date;
  replayed: boolean;
  deadDeliveries?: number;
  deadReason?: string;
  deadAt?: Date;
}

export interface QueueEvent {
  type: "connected" | "disconnected" | "session-lost" | "handler-failed";
  url?: string;
  error?: Error;
}

export class HoldfastError extends Error {
  constructor(code: number, reason: string);
  /** A value of Code, or another code from FAILURE CODES in holdfast-protocol(7). */
  code: number;
  reason: string;
}

type ServerCode = "WRONG_LOGIN" | "QUEUE_FULL" | "QUEUE_MEMORY_FULL" | "NO_SUCH_QUEUE" | "TOO_LARGE";
type LibraryCode = "INVALID" | "CLOSED" | "TIMEOUT" | "CERTIFICATE" | "UNCERTAIN" | "CONNECTION";
export const Code: Readonly<Record<ServerCode | LibraryCode, number>>;
