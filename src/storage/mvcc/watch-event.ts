/**
 * One change as watchers receive it. It is encoded at most twice, with and without `prev_kv`, however many watchers it
 * has. The previous value is read only if a watcher asks for it.
 */
import { EMPTY } from '../../platform/base/index.ts'
import { KEY_VALUE, encodeEventField, encodeKeyValue } from '../../protocol/etcd/index.ts'

export class WatchEvent {
  readonly main: number
  readonly key: Uint8Array
  /** The encoded KeyValue, or undefined if the key was deleted. */
  readonly kv: Uint8Array | undefined
  readonly #before: () => Uint8Array | undefined
  #plain: Uint8Array | undefined = undefined
  #withPrev: Uint8Array | undefined = undefined

  /** `before` lazily reads the encoded KeyValue that this change replaced or deleted (`prev_kv`). */
  constructor(main: number, key: Uint8Array, kv: Uint8Array | undefined, before: () => Uint8Array | undefined) {
    this.main = main
    this.key = key
    this.kv = kv
    this.#before = before
  }

  /** The watch event's approximate size in memory and on the wire. */
  get sizeBytes(): number {
    return this.key.length + (this.kv?.length ?? 0) + 16
  }

  /** The event encoded as a protobuf field of WatchResponse, tag included. Cached until `forget`. */
  encoded(withPrev: boolean): Uint8Array {
    if (!withPrev) return (this.#plain ??= this.#encode(undefined))
    if (this.#withPrev === undefined) {
      const before = this.#isCreation() ? undefined : this.#before()
      this.#withPrev = before === undefined ? this.encoded(false) : this.#encode(before)
    }
    return this.#withPrev
  }

  /** Drops the cached encodings. With `prev_kv`, one revision's events can be as large as the store. */
  forget(): void {
    this.#plain = undefined
    this.#withPrev = undefined
  }

  /**
   * Whether the change created the key. etcd then sends no `prev_kv`, even if the same transaction deleted the key
   * before.
   */
  #isCreation(): boolean {
    const pair = this.kv === undefined ? undefined : KEY_VALUE.decode(this.kv)
    return pair?.ok === true && pair.value.createRevision === this.main
  }

  #encode(before: Uint8Array | undefined): Uint8Array {
    return encodeEventField(this.kv === undefined, this.kv ?? tombstone(this.key, this.main), before)
  }
}

/** The KeyValue that etcd sends in a delete event: only the key and the mod revision. */
function tombstone(key: Uint8Array, main: number): Uint8Array {
  return encodeKeyValue({ key, createRevision: 0, modRevision: main, version: 0, value: EMPTY, lease: 0n })
}
