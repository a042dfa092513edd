/**
 * Splits one revision's events into watch fragments. They may be as large as the store, so events are encoded lazily
 * and released once sent. Source: etcd 3.4 `etcdserver/api/v3rpc/watch.go` (sendFragments).
 */
import { concatBytes } from '../../platform/base/index.ts'
import type { WatchEvent } from '../../storage/mvcc/index.ts'

/** Fragment size limit: etcd's `--max-request-bytes` plus overhead. */
export const FRAGMENT_BYTES: number = 2 * 1024 * 1024

export type Fragment = { readonly bytes: Uint8Array; readonly isLast: boolean }

/** Whether the encoded events fit in the given size. Stops encoding at the first overflow. */
export function isWithin(events: readonly WatchEvent[], prevKv: boolean, maxBytes: number): boolean {
  let sizeBytes = 0
  for (const [at, event] of events.entries()) {
    sizeBytes += event.encoded(prevKv).length
    if (sizeBytes <= maxBytes) continue
    for (let i = 0; i <= at; i++) events[i]?.forget()
    return false
  }
  return true
}

/**
 * Returns a function that yields the next watch fragment. As in etcd, each holds at least one whole event. `emptyBytes`
 * is the size of a response without events.
 */
export function fragmentsOf(events: readonly WatchEvent[], prevKv: boolean, emptyBytes: number): () => Fragment {
  let from = 0
  return () => {
    const fields: Uint8Array[] = []
    let sizeBytes = emptyBytes
    let end = from
    for (; end < events.length; end++) {
      const field = (events[end] as WatchEvent).encoded(prevKv)
      sizeBytes += field.length
      if (end > from && sizeBytes >= FRAGMENT_BYTES) break
      fields.push(field)
    }
    for (; from < end; from++) events[from]?.forget()
    return { bytes: concatBytes(fields), isLast: end === events.length }
  }
}
