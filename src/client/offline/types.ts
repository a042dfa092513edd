/** The offline client's types: stored state, protocol messages and platform dependencies. */
import type { World } from '../../platform/world/index.ts'

/** A write's id: `ACTOR/NUMBER` is a server-assigned dot, and `~ID` a local write without one yet. */
export type Name = string

/** A CRDT entry's key: type, name, map and element in one string. */
export type EntryKey = string

/** One value of a CRDT entry, in base64 as on the wire. */
export type EntryValue = {
  readonly name: Name
  readonly value: string
  readonly timeMs: number
  /** For a counter, the sum of this generation's increments. Deleting a counter ends a generation. */
  readonly sum: bigint
}

export type WriteKind = 'put' | 'remove' | 'add'

/** A local write that the cache of server values does not include yet. */
export type LocalWrite = {
  readonly id: number
  readonly cell: EntryKey
  readonly kind: WriteKind
  readonly value: string
  readonly amount: string
  readonly timeMs: number
  /** The causal context: the entry's values at the time of the write. */
  readonly seen: readonly Name[]
  /** The dot that a server assigned to the write. `batch` is the number of the batch that carried it. */
  readonly name?: Name
  readonly batch?: number
  /** The browser tab that made the write, and the write's sequence number in that tab: `TAB:NUMBER`. */
  readonly from?: string
}

/** The ids that replaced a write's local id, and the tab that made the write, as `TAB:NUMBER`. */
export type FormerName = {
  readonly from: string
  readonly names: readonly Name[]
  /** Why the write was rejected. Another tab may dismiss the rejection while the write's own tab is frozen. */
  readonly refusal?: string | undefined
}

/** The batch of writes being pushed. It is persisted with its target server, which alone knows the outcome. */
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

/** The evidence for a lost value: the writes that the server lacks, and for a counter the sum that the client had. */
export type Loss = {
  readonly dots: readonly Name[]
  readonly sum?: string
  /** True while another replica may have the writes. The application does not see the report yet. */
  readonly isSuspected?: boolean
}

/** A permanently rejected write or, with `loss`, the write that would bring back a value that the servers lost. */
export type RejectedWrite = {
  readonly id: number
  readonly write: LocalWrite
  readonly why: string
  readonly loss?: Loss
}

/** A client id with its sequence numbers, as servers track it. */
export type Sender = {
  /** The client id: 16 random bytes in base64. */
  readonly device: string
  /** The sequence number of the last write batch that a server accepted. */
  readonly number: number
  readonly attempt: number
  /** The sequence number of the last write batch known to be on more than one replica. */
  readonly safe: number
}

export type Identity = Sender & {
  readonly person: string
  /** The name prefixes of the values that this client syncs. */
  readonly keep: readonly string[]
  /** The space's generation, which changes if it is deleted and recreated. Undefined until a server was reached. */
  readonly life?: string
  readonly nextId: number
  /** The fallback client id, used if local storage fails. By default it is derived from the client id. */
  readonly substitute?: string | undefined
}

/** A string key-value store with atomic commits. */
export interface Store {
  /** Durability: persistent, evictable by the browser, or in memory only. */
  readonly kept: 'kept' | 'may-be-deleted' | 'memory'
  load(done: (records: ReadonlyMap<string, string> | undefined) => void): void
  /**
   * Applies changes atomically; `undefined` deletes a record. `isStored` is false if nothing was stored, and undefined
   * if the outcome is unknown. `done` is never called if another tab has taken over the store.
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
  /** True on an update's last message: the entries received so far are consistent with the version vector `seen`. */
  readonly whole: boolean
}

export type PushWrite = Pick<LocalWrite, 'cell' | 'kind' | 'value' | 'amount' | 'timeMs'> & {
  readonly seen: readonly WriteDot[]
  readonly own: readonly number[]
}

export type PushRequest = Omit<Batch, 'ids'> & { readonly writes: readonly PushWrite[] }

/** A pushed write's dot or rejection. Neither is set if there was nothing to remove, or the counter was deleted. */
export type PushResult = { readonly name?: Name | undefined; readonly refusal?: string | undefined }

export type PushResponse =
  /** The batch was accepted. `isAlone`: no second replica is known to have all batches up to this one. */
  | { readonly type: 'taken'; readonly results: readonly PushResult[]; readonly isAlone?: boolean }
  | { readonly type: 'behind'; readonly known: number; readonly isWhole: boolean; readonly lacking: readonly Name[] }
  | { readonly type: 'copied' | 'other-life' }
  /** The push failed with an unknown outcome, so the batch is retried. */
  | { readonly type: 'failed'; readonly why: string }

/** The client's transport: a pull stream and a push call. */
export interface Remote {
  /** Opens the stream of server changes. Returns a function that cancels it, after which `ended` is not called. */
  pull(
    ask: { readonly keep: readonly string[]; readonly seen: readonly WriteDot[] },
    heard: (update: PullUpdate) => void,
    ended: (why: string) => void,
  ): () => void
  /** Sends a batch of writes. Returns a function that cancels the request; `done` may still be called after that. */
  push(request: PushRequest, done: (response: PushResponse) => void): () => void
}

export type OfflineEnvironment = Pick<World, 'clock' | 'random'> & {
  readonly store: Store
  readonly remote: Remote
  /** Calls back when the machine's network may have changed. Returns a function that unsubscribes. */
  readonly watchNetwork?: ((changed: () => void) => () => void) | undefined
  /** Called after each commit to local storage, whether or not it succeeded. */
  readonly onCommit?: (changes: ReadonlyMap<string, string | undefined>, isStored: boolean) => void
}
