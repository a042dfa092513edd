/**
 * Restores keys to an earlier revision: plans the changes, then applies each with compare-and-swap. Transactions are
 * limited in size, so a restore is not atomic, but can be rerun after a failure.
 */
import { formatSize } from '../../src/ops/health/index.ts'
import { compareBytes, equalBytes } from '../../src/platform/base/index.ts'
import { type Client, codecs, type Comparison, type Operation, type When } from '../../src/client/index.ts'
import type { KeyValue } from '../../src/protocol/etcd/index.ts'
import { isWaiterKey } from '../../src/protocol/wire/index.ts'

export type Change = {
  readonly key: Uint8Array
  /** The earlier state of the key. Undefined if it did not exist. */
  readonly old: KeyValue | undefined
  readonly now: KeyValue | undefined
}

export type Plan = {
  readonly changes: readonly Change[]
  /**
   * Changes to keys that had or have a lease, applied only on request: an expired lease cannot be restored, and a live
   * one belongs to a lock or a worker. Never includes released locks or job claims.
   */
  readonly leased: readonly Change[]
  /** True if queue keys are included, so that completed jobs would run again. */
  readonly hasJobs: boolean
}

/** Maximum number of keys that the console restores. Use `skein restore` for more. */
const MAX_KEYS = 20_000
/** Limit on bytes read, because both revisions are held in memory for the diff. */
const MAX_READ_BYTES = 64 * 1024 * 1024
const READ_MS = 10_000
const MAX_TXN_OPERATIONS = 128
const MAX_TXN_BYTES = 1024 * 1024
const COMPARED_BYTES = 4_096
const SLASH = 0x2f
const CLAIM = /(?:^|\/)claims\//
const OF_QUEUE = /(?:^|\/)(?:jobs|later|due|claims|dead|done)\//

export type RestoreRequest = { readonly prefix: Uint8Array; readonly isKey: boolean; readonly revision: number }

export async function planRestore(client: Client, { prefix, isKey, revision }: RestoreRequest): Promise<Plan> {
  const keys = isKey ? { key: prefix } : { prefix }
  let bytes = 0
  const read = async (at: { readonly revision?: number }): Promise<readonly KeyValue[]> => {
    const found: KeyValue[] = []
    for await (const page of client.scan({ ...keys, ...at, timeoutMs: READ_MS }).pages()) {
      found.push(...page)
      for (const { key, value } of page) bytes += key.length + value.length
      if (found.length > MAX_KEYS)
        throw new Error(
          `There are more than ${MAX_KEYS.toLocaleString('en-US')} keys here. Choose a folder with fewer.`,
        )
      if (bytes > MAX_READ_BYTES)
        throw new Error(`There is more than ${formatSize(MAX_READ_BYTES)} to compare here. Choose a folder with less.`)
    }
    return found
  }
  const [then, now] = [await read({ revision }), await read({})]
  const all = differences(then, now).filter(
    ({ old, now }) => old === undefined || now !== undefined || !isLockOrClaim(old),
  )
  const isLeased = ({ old, now }: Change): boolean => (old?.lease ?? 0n) !== 0n || (now?.lease ?? 0n) !== 0n
  const changes = all.filter((change) => !isLeased(change))
  const hasJobs = changes.some(({ key }) => OF_QUEUE.test(codecs.text.decode(key)))
  return { changes, leased: all.filter(isLeased), hasJobs }
}

/**
 * True for a lock, election or job claim key. Restored without its lease it would never expire, and would block the
 * lock or job for ever.
 */
function isLockOrClaim(kv: KeyValue): boolean {
  const prefix = kv.key.subarray(0, kv.key.lastIndexOf(SLASH) + 1)
  return isWaiterKey(prefix, kv) || (kv.lease !== 0n && CLAIM.test(codecs.text.decode(kv.key)))
}

/** Both lists must be sorted by key. */
function differences(then: readonly KeyValue[], now: readonly KeyValue[]): readonly Change[] {
  const changes: Change[] = []
  let [i, j] = [0, 0]
  for (;;) {
    const [first, second] = [then[i], now[j]]
    const key = first?.key ?? second?.key
    if (key === undefined) return changes
    const order = first === undefined ? 1 : second === undefined ? -1 : compareBytes(first.key, second.key)
    if (order <= 0) i++
    if (order >= 0) j++
    const [was, is] = [order <= 0 ? first : undefined, order >= 0 ? second : undefined]
    const isSame = was !== undefined && is !== undefined && equalBytes(was.value, is.value)
    if (!isSame) changes.push({ key: was?.key ?? is?.key ?? key, old: was, now: is })
  }
}

/** Applies the changes and reports the count to `onProgress`. Rejects if a key has changed since the plan. */
export async function restore(
  client: Client,
  changes: readonly Change[],
  onProgress: (done: number) => void,
): Promise<void> {
  const all = client.with({ codec: codecs.bytes })
  let done = 0
  while (done < changes.length) {
    const conditions: Comparison[] = []
    const operations: Operation<unknown>[] = []
    let bytes = 0
    for (const { key, old, now } of changes.slice(done, done + MAX_TXN_OPERATIONS)) {
      const condition = asListed(all.when(key), now)
      bytes += 2 * key.length + (old?.value.length ?? 0) + (condition.isValue ? (now?.value.length ?? 0) : 0)
      if (operations.length > 0 && bytes > MAX_TXN_BYTES) break
      conditions.push(condition.comparison)
      // A key that has a lease now keeps it.
      const ignoreLease = (now?.lease ?? 0n) !== 0n
      operations.push(old === undefined ? all.op.delete(key) : all.op.put(key, old.value, { ignoreLease }))
    }
    const { succeeded } = await all
      .txn()
      .if(...conditions)
      .do(...operations)
      .commit({ timeoutMs: READ_MS })
    if (!succeeded)
      throw new Error(`Another client is changing these keys. ${done} of ${changes.length} are back. Try again.`)
    done += operations.length
    onProgress(done)
  }
}

/**
 * The condition that a key is unchanged since the plan. Compares the value unless it is large, because a recreated
 * space may reuse revisions.
 */
function asListed(
  key: When<Uint8Array>,
  now: KeyValue | undefined,
): { readonly comparison: Comparison; readonly isValue: boolean } {
  if (now === undefined) return { comparison: key.missing(), isValue: false }
  const isValue = now.value.length <= COMPARED_BYTES
  return { comparison: isValue ? key.value.equals(now.value) : key.modRevision.equals(now.modRevision), isValue }
}
