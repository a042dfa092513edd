/**
 * Point-in-time undo: diffs a key range at two revisions (`snapshots.ts`), turns the differences into steps
 * (`plan.ts`), and applies these with compare-and-swap (`writer.ts`).
 *
 * Guarantees: (1) it overwrites nothing that changed after `untilRevision`, but does not notice a missing key that is
 * created and deleted again while the transaction for it is under way; (2) it can be interrupted anywhere and run again,
 * because each step is atomic and the history stays pinned, or else it warns; (3) no job returns before the pause
 * and the limits of its queue; (4) memory grows only with the keys that it lists in its result, the groups and changed
 * runs of its queues, and the keys that change after `untilRevision`.
 */
import type { Warn } from '../../platform/base/index.ts'
import {
  concatBytes,
  crc32,
  failure,
  fromLatin1,
  latin1,
  messageOf,
  SkeinError,
  utf8,
} from '../../platform/base/index.ts'
import {
  PIN_DURATION,
  pinLeaseId,
  sizeOfEntries,
  type HistoryPin,
  type IndexLayout,
  type TableDeclaration,
} from '../../protocol/wire/index.ts'
import { keysOf } from '../base/bytes.ts'
import { codecs } from '../base/codec.ts'
import { forecastQuota } from '../keys/history.ts'
import type { IndexRequests } from '../keys/indexes/index-requests.ts'
import { when } from '../keys/transaction.ts'
import type { PinHistory } from '../leases/leases.ts'
import { SETTINGS } from '../queue/key-layout.ts'
import { isOtherCluster, otherCluster, type Call, type CallOptions, type KnownCluster } from '../rpc/index.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { GroupOrder } from './group-order.ts'
import { checkOptions, revisionsOf } from './options.ts'
import { plan } from './plan.ts'
import { enforces } from './queue-rules.ts'
import { followDeletions, guardRecreatedKeys } from './recreated-keys.ts'
import { readGroupOrder, reorderedGroups } from './reordered-groups.ts'
import { createSnapshots, hasCode, type KeyName } from './snapshots.ts'
import { MAX_KEPT_PLAN_BYTES, memoryOf, type UndoStep, type Write } from './step.ts'
import { restoredDeclarations } from './table-steps.ts'
import type { ReorderedGroup, UndoneKey, UndoOptions, UndoResult } from './types.ts'
import { createWriter } from './writer.ts'

export type UndoHost = {
  readonly call: Call
  readonly client: StoreCalls
  readonly indexes: Pick<IndexRequests, 'maintained'>
  readonly restoreIndexes: (table: TableDeclaration, options: CallOptions) => Promise<void>
  readonly restoreConstraints: (table: TableDeclaration, options: CallOptions) => Promise<void>
  readonly cluster: Pick<KnownCluster, 'last'>
  readonly pinHistory: PinHistory
  readonly warn: Warn
}

/** What a put stores besides its value: the key in its version, in the one before and in the revision index. */
const KEY_COPIES = 4
const RECORD_OVERHEAD_BYTES = 100
/** The servers' default compaction starts at this fraction of the quota. */
const COMPACTION_FRACTION = 1 / 2
const OF_QUEUE = /(?:^|\/)(?:jobs|later|due|claims|dead|done|segments|held)\//

type Target = Pick<UndoResult, 'revision' | 'untilRevision' | 'revisionBefore' | 'isPinned'>

export async function undo(host: UndoHost, options: UndoOptions): Promise<UndoResult> {
  checkOptions(options)
  const { dryRun = false, timeoutMs, signal } = options
  const each = { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) }
  const revisions = await revisionsOf(host.call, options)
  const wanted = pinOf(options, revisions.revision)
  const pin = await host.pinHistory(wanted, each).catch((error: unknown) => {
    // A full space grants no lease, but still takes the deletions that free it.
    if (!hasCode(error, 'quota-exceeded', 'disk-full', 'permission-denied')) throw error
    const risk = 'a compaction may remove it before the undo completes, or before it is run again'
    host.warn('history-not-pinned', `undo cannot pin revision ${wanted.revision}, so ${risk}: ${messageOf(error)}`)
  })
  // A pin that cannot be revoked expires.
  const release = async (): Promise<void> =>
    pin?.revoke(timeoutMs === undefined ? {} : { timeoutMs }).catch(() => undefined)
  try {
    const result = await revert(host, { ...options, dryRun }, { ...revisions, isPinned: pin !== undefined }, each)
    // The keys that failed still need their history.
    if (result.failed.length > 0 && !dryRun) pin?.stopKeepAlive()
    else await release()
    return result
  } catch (error) {
    const isKept = pin !== undefined && !dryRun && !hasCode(error, 'compacted', 'permission-denied', 'wrong-cluster')
    if (isKept) pin.stopKeepAlive()
    else await release()
    throw isKept ? withPin(error, wanted) : error
  }
}

/** Equal undos share a pin, so that the run that completes releases the pin of one that was killed. */
function pinOf(options: UndoOptions, revision: number): HistoryPin {
  const { key, rangeEnd } = keysOf(options)
  const what = utf8(`${revision} ${options.dryRun === true} ${options.includeLeased === true} ${key.length} `)
  return { lease: pinLeaseId(crc32(concatBytes([what, key, rangeEnd]))), revision }
}

async function revert(
  { call, client, cluster, indexes, restoreIndexes, restoreConstraints }: UndoHost,
  options: UndoOptions & { readonly dryRun: boolean },
  target: Target,
  each: CallOptions,
): Promise<UndoResult> {
  const { dryRun, includeLeased = false, onKey } = options
  const { revision, untilRevision, isPinned } = target
  // A recreated space reuses revisions, so a plan could mix the keys of two. The pin's response named the first.
  const clusterId = isPinned ? cluster.last.clusterId : 0n
  const checkSameSpace = (): void => {
    const found = cluster.last.clusterId
    if (isOtherCluster(clusterId, found)) throw new SkeinError(otherCluster('the undo', clusterId, found))
  }
  const snapshots = createSnapshots(client, keysOf(options), { old: revision, now: untilRevision }, each)
  const layouts = await indexes.maintained(keysOf(options).key, each)
  const { addedBytes, steps, restrictions, orderedQueues } = await measure(plan(snapshots, includeLeased), layouts)
  if (addedBytes > 0) checkFit(await forecastQuota(call, options, { addedBytes, pinnedRevision: revision }), addedBytes)
  // A plan that is not kept reads the history again while it writes.
  if (addedBytes > 0 && !isPinned && steps === undefined)
    checkNoCompaction(await forecastQuota(call, options, { addedBytes, pinnedRevision: 0 }))
  const tables = dryRun ? [] : restoredDeclarations(restrictions)
  for (const table of tables) await restoreIndexes(table, each)
  const orders = new Map<KeyName, GroupOrder>()
  for (const queue of orderedQueues) orders.set(queue, await readGroupOrder(snapshots, queue))

  const reordered: ReorderedGroup[] = []
  const [conflicts, withoutLease, failed]: [Uint8Array[], Uint8Array[], UndoneKey[]] = [[], [], []]
  const result = {
    ...target,
    reverted: 0,
    conflicts,
    leased: 0,
    held: 0,
    withoutLease,
    failed,
    reordered,
    hasJobs: false,
  }
  const report = (undone: UndoneKey): void => {
    const { key, outcome } = undone
    if (outcome === 'conflict') conflicts.push(key)
    else if (outcome === 'failed') failed.push(undone)
    else result[outcome]++
    if (undone.withoutLease === true) withoutLease.push(key)
    result.hasJobs ||= outcome === 'reverted' && OF_QUEUE.test(latin1(key))
    onKey?.(undone)
  }
  const deletions = followDeletions(call, keysOf(options), target, each)
  const writer = createWriter({ client, options: each, isDryRun: dryRun, deletions, report, checkSameSpace })
  try {
    const planned = restrictionsFirst(restrictions, steps ?? plan(snapshots, includeLeased))
    let unenforced: ReadonlySet<KeyName> | undefined
    for await (const step of guardRecreatedKeys(call, planned, target, each)) {
      if (unenforced === undefined && !isRestriction(step)) {
        await writer.flush()
        unenforced = await unenforcedSettings(client, restrictions, result, each)
      }
      await writer.add(unenforced === undefined ? step : conflictIfUnenforced(step, unenforced))
    }
    await writer.finish()
    for (const table of tables) await restoreConstraints(table, each)
    const revisions = { after: untilRevision, through: [...writer.revisions].at(-1) ?? target.revisionBefore }
    const pushes = {
      call,
      snapshots,
      revisions,
      isOwnRevision: (one: number) => writer.revisions.has(one),
      options: each,
    }
    for (const [queue, order] of orders)
      for (const group of await reorderedGroups(queue, order, pushes)) reordered.push(group)
    // A user who may write none of the keys gets an error, not a list.
    const refusal = writer.refusal()
    if (result.reverted === 0 && refusal?.code === 'permission-denied') throw refusal
  } catch (error) {
    throw dryRun ? error : withProgress(error, result, writer.inFlight())
  }
  return result
}

const isRestriction = (step: UndoStep): boolean => step.type === 'write' && step.isRestriction === true

async function* restrictionsFirst(
  restrictions: readonly Write[],
  all: AsyncIterable<UndoStep> | Iterable<UndoStep>,
): AsyncGenerator<UndoStep> {
  yield* restrictions
  for await (const step of all) if (!isRestriction(step)) yield step
}

/** The keys of the queue settings that were not reverted, and whose current values allow more than the old ones. */
async function unenforcedSettings(
  client: StoreCalls,
  restrictions: readonly Write[],
  { conflicts, failed }: UndoResult,
  options: CallOptions,
): Promise<ReadonlySet<KeyName>> {
  const unreverted = new Set([...conflicts, ...failed.map(({ key }) => key)].map((key) => latin1(key)))
  const unenforced = new Set<KeyName>()
  for (const { key, old } of restrictions.flatMap(({ changes }) => changes)) {
    const name = latin1(key)
    if (!unreverted.has(name) || !name.endsWith(`/${SETTINGS}`)) continue
    if (!enforces((await client.get(key, options))?.value, old?.value)) unenforced.add(name)
  }
  return unenforced
}

/** The step is sent with conditions that cannot both hold, so that the writer tells whether an earlier run has made it. */
function conflictIfUnenforced(step: UndoStep, unenforced: ReadonlySet<KeyName>): UndoStep {
  if (step.type === 'skip' || step.queue === undefined || !unenforced.has(step.queue.prefix + SETTINGS)) return step
  const settings = when(codecs.bytes, fromLatin1(step.queue.prefix + SETTINGS))
  return { ...step, guards: [settings.exists().compare, settings.missing().compare] }
}

type Measured = {
  readonly addedBytes: number
  /** Undefined if there are too many to keep. */
  readonly steps: readonly UndoStep[] | undefined
  readonly restrictions: readonly Write[]
  /** The prefixes of the queues with strictly ordered groups that get jobs back. */
  readonly orderedQueues: ReadonlySet<KeyName>
}

/** Estimates what the steps add to the space, and collects what is needed before the first write. */
async function measure(all: AsyncIterable<UndoStep>, indexes: readonly IndexLayout[]): Promise<Measured> {
  const restrictions: Write[] = []
  const orderedQueues = new Set<KeyName>()
  let steps: UndoStep[] | undefined = []
  let [addedBytes, keptBytes] = [0, 0]
  for await (const step of all) {
    keptBytes += memoryOf(step)
    if (keptBytes > MAX_KEPT_PLAN_BYTES) steps = undefined
    steps?.push(step)
    if (step.type === 'skip') continue
    if (isRestriction(step)) restrictions.push(step)
    if (step.queue?.isOrdered === true) orderedQueues.add(step.queue.prefix)
    for (const { key, old, now } of step.changes) {
      if (old === undefined) continue
      addedBytes += KEY_COPIES * key.length + old.value.length + RECORD_OVERHEAD_BYTES
      // Entries have no history, so those of the current value make room.
      const freedBytes = now === undefined ? 0 : sizeOfEntries(indexes, key, now.value)
      addedBytes += Math.max(0, sizeOfEntries(indexes, key, old.value) - freedBytes)
    }
  }
  return { addedBytes, steps, restrictions, orderedQueues }
}

type Forecast = Awaited<ReturnType<typeof forecastQuota>>

function checkFit({ neededBytes, quotaBytes }: Forecast, addedBytes: number): void {
  if (quotaBytes === 0 || neededBytes < quotaBytes) return
  const need = `the undo writes about ${addedBytes} bytes, and with its history the space then needs ${neededBytes}`
  const message = `nothing was reverted: ${need}, but the quota is ${quotaBytes}`
  const hint = `Restart the servers with --quota-bytes above ${neededBytes}, and run the undo again. Do not compact.`
  throw new SkeinError({ ...failure('quota-exceeded', message, { neededBytes, quotaBytes }), hint })
}

/** Without a pin, an undo's own writes could start the compaction of what it has yet to revert. */
function checkNoCompaction({ neededBytes, quotaBytes }: Forecast): void {
  if (quotaBytes === 0 || neededBytes < quotaBytes * COMPACTION_FRACTION) return
  const risk = `at ${neededBytes} of ${quotaBytes} bytes, the space may compact the history that the undo reads`
  const message = `nothing was reverted: the history is not pinned, and ${risk}`
  const hint = 'Run the undo as a user who may write all keys, in a space that has no alarm. Do not compact.'
  throw new SkeinError({ ...failure('permission-denied', message, { neededBytes, quotaBytes }), hint })
}

function withProgress(error: unknown, { reverted, revision }: UndoResult, inFlight: number): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, retryable, details } = error
  const perhaps = inFlight > 0 && (code === 'outcome-unknown' || code === 'timed-out')
  const progress = `${reverted} keys were reverted to revision ${revision}${perhaps ? `, and perhaps ${inFlight} more` : ''}`
  const made = failure(code, `${messageOf(error)} (${progress})`, { ...details, reverted, revision })
  // The usual advice, to compact, would remove the keys that are not back yet.
  const hint = code === 'quota-exceeded' ? 'Raise --quota-bytes, and run the undo again. Do not compact.' : error.hint
  return new SkeinError({ ...made, retryable, hint }, { cause: error })
}

function withPin(error: unknown, pin: HistoryPin): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, message, retryable, details } = error
  const hint = `${error.hint} Revision ${pin.revision} stays pinned for ${PIN_DURATION}.`
  return new SkeinError({ ...failure(code, message, details), retryable, hint }, { cause: error.cause })
}
