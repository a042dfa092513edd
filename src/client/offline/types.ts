/** The offline client's types: stored state, protocol messages and platform dependencies. */
import type { World } from '../../platform/world/index.ts'

/** Identifies a write: `RUN/NUMBER` is a server-assigned dot, and `~ID` a local write without one yet. */
export type Name = string

/** A CRDT entry's key: type, name, map and element in one string. */
export type EntryKey = string

/** One value of a CRDT entry, in base64 as on the wire. */
export type EntryValue = {
  readonly name: Name
  readonly value: string
  readonly timeMs: number
  /** For a counter, the total of this generation. */
  readonly sum: bigint
}

export type WriteKind = 'put' | 'remove' | 'add'

/** A local write that is not yet in the cache. */
export type LocalWrite = {
  readonly id: number
  readonly cell: EntryKey
  readonly kind: WriteKind
  readonly value: string
  readonly amount: string
  readonly timeMs: number
  /** The causal context: the entry's values at the time of the write. */
  readonly seen: readonly Name[]
  /** The server-assigned dot. `batch` is the number of the batch that carried the write. */
  readonly name?: Name
  readonly batch?: number
  /** The originating tab and its sequence number: `TAB:NUMBER`. */
  readonly from?: string
}

/** The current names of a renamed write, and its origin as `TAB:NUMBER`. */
export type FormerName = { readonly from: string; readonly names: readonly Name[] }

/** The batch in flight. It is persisted with its target server, which alone knows the outcome. */
export type Batch = {
  /** The sending client's id. */
  readonly device: string
  readonly life: string
  readonly server: string
  readonly door: string
  readonly attempt: number
  readonly number: number
  readonly ids: readonly number[]
}

/** A permanently rejected write. */
export type RejectedWrite = { readonly id: number; readonly write: LocalWrite; readonly why: string }

/** A client id with its sequence numbers, as servers track it. */
export type Sender = {
  /** 16 random bytes in base64. */
  readonly device: string
  /** The number of the last accepted batch. */
  readonly number: number
  readonly attempt: number
  /** The last batch known to be on more than one replica. */
  readonly safe: number
}

export type Identity = Sender & {
  readonly person: string
  /** The subscribed name prefixes. */
  readonly keep: readonly string[]
  /** The space's generation. Undefined until a server was reached. */
  readonly life?: string
  readonly nextId: number
  /** The fallback id, used if the store fails. By default it is derived from the client id. */
  readonly substitute?: string | undefined
}

/** A string key-value store with atomic commits. */
export interface Store {
  /** Durability: persistent, evictable by the browser, or in memory only. */
  readonly kept: 'kept' | 'may-be-deleted' | 'memory'
  load(done: (records: ReadonlyMap<string, string> | undefined) => void): void
  /**
   * `undefined` deletes a record. `isStored` is false if nothing was stored, and undefined if the outcome is unknown.
   * `done` is never called if another tab has taken over the store.
   */
  commit(changes: ReadonlyMap<string, string | undefined>, done: (isStored: boolean | undefined) => void): void
  clear(done: () => void): void
  /** Calls back once all commits are complete and the store is released. */
  close(done: () => void): void
}

export type WriteDot = { readonly run: string; readonly number: number }

export type EntryUpdate = { readonly cell: EntryKey; readonly values: readonly EntryValue[] }

export type PullUpdate = {
  readonly life: string
  readonly server: string
  readonly door: string
  readonly cells: readonly EntryUpdate[]
  readonly seen: readonly WriteDot[]
  readonly reset: boolean
  /** Marks the end of an update: the entries received so far are consistent with `seen`. */
  readonly whole: boolean
}

export type PushWrite = Pick<LocalWrite, 'cell' | 'kind' | 'value' | 'amount' | 'timeMs'> & {
  readonly seen: readonly WriteDot[]
  readonly own: readonly number[]
}

export type PushRequest = Omit<Batch, 'ids'> & { readonly writes: readonly PushWrite[] }

/** One write's result. Neither field is set if there was nothing to remove, or the counter was deleted. */
export type PushResult = { readonly name?: Name | undefined; readonly refusal?: string | undefined }

export type PushResponse =
  /** `isAlone`: no second replica is known to have all batches up to this one. */
  | { readonly type: 'taken'; readonly results: readonly PushResult[]; readonly isAlone?: boolean }
  | { readonly type: 'behind'; readonly known: number; readonly isWhole: boolean; readonly lacking: readonly Name[] }
  | { readonly type: 'copied' | 'other-life' }
  /** The outcome is unknown, so the batch is retried. */
  | { readonly type: 'failed'; readonly why: string }

/** The client's transport: a pull stream and a push call. */
export interface Remote {
  /** Returns a function that cancels the stream. `ended` is not called after that. */
  pull(
    ask: { readonly keep: readonly string[]; readonly seen: readonly WriteDot[] },
    heard: (news: PullUpdate) => void,
    ended: (why: string) => void,
  ): () => void
  /** Returns a function that cancels the request. `done` may still be called. */
  push(request: PushRequest, done: (answer: PushResponse) => void): () => void
}

export type DeviceEnvironment = Pick<World, 'clock' | 'random'> & {
  readonly store: Store
  readonly remote: Remote
  /** Calls back when the machine's network may have changed. Returns a function that unsubscribes. */
  readonly watchNetwork?: ((changed: () => void) => () => void) | undefined
  /** Called after each commit, whether or not it succeeded. */
  readonly onCommit?: (changes: ReadonlyMap<string, string | undefined>, isStored: boolean) => void
}
