/** Reads the latest changes under a prefix, newest first. */
import type { Client, PastChange } from '../../src/client/index.ts'

export type KeyHistory = {
  readonly changes: readonly PastChange[]
  /** True if older changes exist. */
  readonly hasMore: boolean
  /** True if older changes were compacted. */
  readonly isCut: boolean
}

export type KeyHistoryRequest = { readonly prefix: Uint8Array; readonly isKey: boolean; readonly most: number }

const MAX_BYTES = 8 * 1024 * 1024
const READ_MS = 5_000

export async function readKeyHistory(
  client: Client,
  { prefix, isKey, most }: KeyHistoryRequest,
  signal: AbortSignal,
): Promise<KeyHistory> {
  const keys = isKey ? { key: prefix } : { prefix }
  const history = client.history({ ...keys, newestFirst: true, timeoutMs: READ_MS, signal })
  const changes: PastChange[] = []
  let bytes = 0
  for await (const change of history) {
    if (changes.length === most || bytes > MAX_BYTES) return { changes, hasMore: true, isCut: false }
    changes.push(change)
    bytes += change.kv.key.length + change.kv.value.length
  }
  return { changes, hasMore: false, isCut: history.isCut === true }
}
