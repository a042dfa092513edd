/**
 * Point-in-time undo: diffs a key range at two revisions, and writes the older values back with compare-and-swap. Both
 * revisions are read a page at a time, so memory does not grow with the number of keys.
 */
import { compareBytes, equalBytes, failure, messageOf, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue, RequestOp } from '../../protocol/etcd/index.ts'
import { isWaiterKey } from '../../protocol/wire/index.ts'
import { keysOf } from '../bytes.ts'
import { codecs } from '../codec.ts'
import type { Call } from '../rpc/calls.ts'
import { readBounds } from './history.ts'
import type { KeyCalls } from './key-types.ts'
import { when } from './transaction.ts'
import type { UndoneKey, UndoOptions, UndoResult } from './undo-types.ts'

/** A key's state at the two revisions. Undefined means that it did not exist. */
type Difference = { readonly key: Uint8Array; readonly old: KeyValue | undefined; readonly now: KeyValue | undefined }

/** Each key is a nested transaction, and etcd's limit of 128 operations counts both levels. */
const MAX_TXN_KEYS = 100
const MAX_TXN_BYTES = 1_000_000
const MAX_COMPARED_BYTES = 4_096
const SLASH = 0x2f
const CLAIM = /(?:^|\/)claims\//
const OF_QUEUE = /(?:^|\/)(?:jobs|later|due|claims|dead|done|segments|held)\//

export async function undo(call: Call, client: KeyCalls, options: UndoOptions): Promise<UndoResult> {
  checkOptions(options)
  const { dryRun = false, includeLeased = false, onKey, timeoutMs, signal } = options
  const each = { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) }
  const revisions = await revisionsOf(call, options)
  const { revision, untilRevision } = revisions
  const result = { ...revisions, reverted: 0, conflicts: [] as Uint8Array[], leased: 0, hasJobs: false }
  const report = ({ key, old, now }: Difference, outcome: UndoneKey['outcome']): void => {
    if (outcome === 'conflict') result.conflicts.push(key)
    else result[outcome]++
    result.hasJobs ||= outcome === 'reverted' && OF_QUEUE.test(codecs.text.decode(key))
    onKey?.({ key, action: old === undefined ? 'delete' : now === undefined ? 'create' : 'change', outcome })
  }
  const scan = (at: number): AsyncIterable<KeyValue> => client.scan({ ...keysOf(options), ...each, revision: at })
  async function* wanted(): AsyncGenerator<Difference> {
    for await (const difference of differences(scan(revision), scan(untilRevision))) {
      const { old, now } = difference
      if (old !== undefined && now === undefined && isLockOrClaim(old)) continue
      if (includeLeased || (!hasLease(old) && !hasLease(now))) yield difference
      else report(difference, 'leased')
    }
  }
  let inFlight = 0
  try {
    for await (const batch of batchesOf(wanted())) {
      inFlight = batch.length
      // A dry run sends the same comparisons, so that it reports the same conflicts.
      const success = batch.map((difference) => compareAndSwap(difference, dryRun))
      const { responses } = await client.txn({ compare: [], success, failure: [] }, each)
      inFlight = 0
      for (const [i, difference] of batch.entries()) {
        const response = responses[i]
        report(difference, response?.type === 'txn' && response.txn.succeeded ? 'reverted' : 'conflict')
      }
    }
  } catch (error) {
    throw dryRun ? error : withProgress(error, result, inFlight)
  }
  return result
}

/** The type of each option. Undefined for those that every call checks. */
const NAMES: Readonly<Record<keyof UndoOptions, string | undefined>> = {
  key: undefined,
  rangeEnd: undefined,
  prefix: undefined,
  timeoutMs: undefined,
  signal: undefined,
  since: 'object',
  withinMs: 'number',
  revision: 'number',
  untilRevision: 'number',
  dryRun: 'boolean',
  includeLeased: 'boolean',
  onKey: 'function',
}

function refuse(message: string): never {
  throw new SkeinError(failure('invalid-request', `nothing was reverted: ${message}`))
}

/** Other calls only warn about an unknown option. Here a misspelt `dryRun` would overwrite keys. */
function checkOptions(options: UndoOptions | undefined): void {
  for (const [name, value] of Object.entries(options ?? {})) {
    if (!Object.hasOwn(NAMES, name)) refuse(`undo has no option ${name}`)
    const type = NAMES[name as keyof UndoOptions]
    if (type !== undefined && value !== undefined && (typeof value !== type || value === null))
      refuse(`${name} must be ${name === 'since' ? 'a Date' : `a ${type}`}`)
  }
  const { key, prefix, since, withinMs, revision, untilRevision } = options ?? {}
  if (key === undefined && prefix === undefined) refuse("undo needs a key or a prefix; prefix: '' is every key")
  if ([since, withinMs, revision].filter((one) => one !== undefined).length !== 1)
    refuse('undo needs exactly one of since, withinMs and revision')
  if (withinMs !== undefined && !(withinMs > 0 && withinMs <= Number.MAX_SAFE_INTEGER))
    refuse('withinMs must be above 0, and finite')
  for (const one of [revision, untilRevision])
    if (one !== undefined && !(Number.isSafeInteger(one) && one >= 1)) refuse('a revision is an integer from 1')
}

async function revisionsOf(
  call: Call,
  options: UndoOptions,
): Promise<Pick<UndoResult, 'revision' | 'untilRevision' | 'revisionBefore'>> {
  const { revisionThen, oldestRevision, oldestMs, newestRevision } = await readBounds(call, options)
  const { revision = revisionThen, untilRevision = newestRevision } = options
  if (revision < oldestRevision) {
    const asked = options.revision === undefined ? 'that time is too early' : `revision ${revision} is compacted`
    const message = `nothing was reverted: ${asked}, and the history reaches back only to revision ${oldestRevision}`
    const hint = 'Choose a later point (`skein status` shows the earliest), or restore a backup into another space.'
    throw new SkeinError({ ...failure('compacted', message, { oldestRevision, oldestMs: oldestMs ?? 0 }), hint })
  }
  if (Math.max(revision, untilRevision) > newestRevision) refuse(`the newest revision is ${newestRevision}`)
  if (untilRevision < revision) refuse(`the changes start after revision ${revision}, but end at ${untilRevision}`)
  return { revision, untilRevision, revisionBefore: newestRevision }
}

/** Merges two scans, which are sorted by key. */
async function* differences(
  before: AsyncIterable<KeyValue>,
  after: AsyncIterable<KeyValue>,
): AsyncGenerator<Difference> {
  const [olds, nows] = [before[Symbol.asyncIterator](), after[Symbol.asyncIterator]()]
  const next = async (scan: AsyncIterator<KeyValue, undefined>): Promise<KeyValue | undefined> =>
    (await scan.next()).value
  let [old, now] = [await next(olds), await next(nows)]
  for (;;) {
    const order = old === undefined ? 1 : now === undefined ? -1 : compareBytes(old.key, now.key)
    const [was, is] = [order <= 0 ? old : undefined, order >= 0 ? now : undefined]
    const key = was?.key ?? is?.key
    if (key === undefined) return
    if (was === undefined || is === undefined || !equalBytes(was.value, is.value)) yield { key, old: was, now: is }
    if (order <= 0) old = await next(olds)
    if (order >= 0) now = await next(nows)
  }
}

async function* batchesOf(all: AsyncIterable<Difference>): AsyncGenerator<readonly Difference[]> {
  let batch: Difference[] = []
  let bytes = 0
  for await (const one of all) {
    const size = 3 * one.key.length + (one.old?.value.length ?? 0) + MAX_COMPARED_BYTES
    if (batch.length === MAX_TXN_KEYS || (batch.length > 0 && bytes + size > MAX_TXN_BYTES)) {
      yield batch
      ;[batch, bytes] = [[], 0]
    }
    batch.push(one)
    bytes += size
  }
  if (batch.length > 0) yield batch
}

function compareAndSwap({ key, old, now }: Difference, isDryRun: boolean): RequestOp {
  const is = when(codecs.bytes, key)
  // The value is compared too, because a space that is recreated meanwhile reuses revisions.
  const isSmall = now !== undefined && now.value.length <= MAX_COMPARED_BYTES
  const conditions = [is.modRevision.equals(now?.modRevision ?? 0), ...(isSmall ? [is.value.equals(now.value)] : [])]
  const write: RequestOp =
    old === undefined
      ? { type: 'deleteRange', deleteRange: { ...keysOf({ key }), prevKv: false } }
      : {
          type: 'put',
          put: { key, value: old.value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: hasLease(now) },
        }
  const compare = conditions.map((condition) => condition.compare)
  return { type: 'txn', txn: { compare, success: isDryRun ? [] : [write], failure: [] } }
}

const hasLease = (kv: KeyValue | undefined): boolean => (kv?.lease ?? 0n) !== 0n

/** A lock, election or job claim that came back without its lease would never expire. */
function isLockOrClaim(kv: KeyValue): boolean {
  const prefix = kv.key.subarray(0, kv.key.lastIndexOf(SLASH) + 1)
  return isWaiterKey(prefix, kv) || (kv.lease !== 0n && CLAIM.test(codecs.text.decode(kv.key)))
}

function withProgress(error: unknown, { reverted, revision }: UndoResult, inFlight: number): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, retryable, hint, details } = error
  const perhaps = inFlight > 0 && (code === 'outcome-unknown' || code === 'timed-out')
  const progress = `${reverted} keys were reverted to revision ${revision}${perhaps ? `, and perhaps ${inFlight} more` : ''}`
  const made = failure(code, `${messageOf(error)} (${progress})`, { ...details, reverted, revision })
  return new SkeinError({ ...made, retryable, hint }, { cause: error })
}
