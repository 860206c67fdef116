// All times are in seconds.

/** Resolves when one of the addresses leads to the queue. Publish and consume log in when first used. */
export function connect(addresses: string | string[], options: ConnectOptions): Promise<Queue>;

/** For a handler to throw: the message becomes a dead letter. */
export function reject(reason: string): Error;

export interface Queue {
  /** Resolves with the message's id when the cluster has confirmed it. Stores in the order of the calls. */
  publish(body: string | Uint8Array, options?: PublishOptions): Promise<string>;
  /** Resolves when fewer than maxPending publishes are unconfirmed: back-pressure. */
  ready(): Promise<void>;
  /** Runs until close() or the signal. A handler that returns acknowledges; one that throws gives back. */
  consume(options: ConsumeOptions, handler: (message: Message) => unknown): Promise<void>;
  /** Waits for handlers, acks and publishes, and logs out. A handler may call it, but not await it. */
  close(): Promise<void>;
}

export type Login = { username: string; password: string };

export interface ConnectOptions {
  /** The path of a JSON file of logins, or what such a file has. */
  login: string | Login | { publisher?: Login; subscriber?: Login };
  /** The certificate authority to trust: the path of a PEM file, or its bytes. */
  ca?: string | Uint8Array;
  listener?: (event: QueueEvent) => void;
  connectTimeout?: number;
  outageTimeout?: number;
  closeTimeout?: number;
  maxPending?: number;
  dedupWindow?: number;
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
  /** Gives up with Code.TIMEOUT. The message is not sent any more, but may be stored already. */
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
  // Of messages that came through a topic:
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
  /** One of Code, or another of FAILURE CODES in holdfast-protocol(7). */
  code: number;
  reason: string;
}

type ServerCode = "WRONG_LOGIN" | "QUEUE_FULL" | "QUEUE_MEMORY_FULL" | "NO_SUCH_QUEUE" | "TOO_LARGE";
type LibraryCode = "INVALID" | "CLOSED" | "TIMEOUT" | "CERTIFICATE" | "UNCERTAIN" | "CONNECTION";
export const Code: Readonly<Record<ServerCode | LibraryCode, number>>;
