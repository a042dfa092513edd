/**
 * Watches a space and appends its changes to the Merkle tree.
 *
 * A watch cannot detect that the cluster was restored or recreated while the notary was down. So it resumes at the last
 * signed revision, whose changes must match, and the remaining history is audited in the background.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client, Watch, WatchBatch } from '../../client/index.ts'
import { hashOfChange } from '../proof/index.ts'
import type { Clock } from '../../platform/world/index.ts'
import { audit } from './audit.ts'
import type { Journal } from './tree-store.ts'
import { areEqual, type Leaf } from './leaves.ts'

/** Backpressure: stop reading the space's watch while this many changes are waiting to be signed. */
const MAX_UNSIGNED = 10_000
/** The delay before retrying to write the notary's log when its disk is full. */
const DISK_RETRY_MS = 1_000

export type FollowOptions = {
  readonly client: Client
  readonly journal: Journal
  readonly clock: Clock
  /** Called whenever more changes have been signed. */
  readonly onSigned: () => void
  /** Called when changes cannot be signed because the disk is full, and when they can again. */
  readonly onDiskFull: (isFull: boolean) => void
  readonly signal: AbortSignal
}

/** Returns a space's oldest uncompacted revision. A new Merkle tree starts there, and has that revision in its name. */
export async function oldestRevision(client: Client): Promise<number> {
  // A new space is at revision 1 and has no changes, so probing it with a watch would wait forever.
  if ((await revisionNow(client)) <= 1) return 1
  const watched = client.watch({ prefix: '', startRevision: 1 })
  try {
    await watched[Symbol.asyncIterator]().next()
    return 1
  } catch (error) {
    const oldest =
      error instanceof SkeinError && error.code === 'compacted' ? error.details['compactRevision'] : undefined
    if (typeof oldest === 'number') return oldest
    throw error
  } finally {
    watched.close()
  }
}

/**
 * Signs the space's changes until `signal` aborts. Rejects with `history-changed` once the log is closed because the
 * history diverged, or with a client or disk error. After `wrong-cluster`, retry with a new client: the cluster may
 * have been restored intact.
 */
export async function follow(options: FollowOptions): Promise<void> {
  const { client, journal, signal } = options
  const { revision: last, note } = journal
  if (note.ended !== undefined) throw treeEndedError(note.ended)
  const currentRevision = await revisionNow(client)
  if (currentRevision < last)
    return endTree(journal, `revision ${last} was signed, and now the space has only revision ${currentRevision}`)
  const watched = client.watch({ prefix: '', startRevision: Math.max(last, note.first), signal })
  const writer = createWriter(options, watched)
  let auditError: unknown
  const compared = last === 0 ? Promise.resolve() : compareAll(client, journal)
  compared.catch((error: unknown) => {
    auditError = error
    watched.close()
  })
  try {
    let hasCaughtUp = last === 0
    for await (const batch of watched) {
      const observed = leavesOf(batch)
      const firstNew = hasCaughtUp ? 0 : observed.findIndex(({ revision }) => revision !== last)
      const added = firstNew === -1 ? [] : observed.slice(firstNew)
      if (!hasCaughtUp && !(await isSigned(journal, observed.slice(0, observed.length - added.length))))
        return await endTree(journal, `the changes of revision ${last} are not the ones that were signed`)
      hasCaughtUp = true
      await writer.add(added)
    }
  } catch (error) {
    if (writer.failed() !== undefined) throw writer.failed()
    if (signal.aborted) return
    if (error instanceof SkeinError && error.code === 'compacted')
      return await endTree(
        journal,
        `changes after revision ${journal.revision} were compacted before the notary saw them`,
      )
    throw error
  } finally {
    watched.close()
    await writer.idle()
  }
  if (writer.failed() !== undefined) throw writer.failed()
  if (signal.aborted || auditError === undefined) return
  if (auditError instanceof HistoryDiverged) return endTree(journal, auditError.message)
  throw auditError
}

/** Thrown if the history of the space differs from the signed one. The message says from which revision on. */
class HistoryDiverged extends Error {}

async function compareAll(client: Client, journal: Journal): Promise<void> {
  const { differences } = await audit(client, journal)
  const [first] = differences
  if (first !== undefined) throw new HistoryDiverged(`revision ${first.revision} of the space is not as it was signed`)
}

async function revisionNow(client: Client): Promise<number> {
  const { header } = await client.range({ key: '/', countOnly: true })
  return header?.revision ?? 0
}

function leavesOf({ events }: WatchBatch): Leaf[] {
  return events.map(({ type, kv: { key, value, modRevision: revision } }) => ({
    revision,
    hash: hashOfChange(type === 'put' ? { key, value, revision } : { key, revision }),
  }))
}

async function isSigned(journal: Journal, observed: readonly Leaf[]): Promise<boolean> {
  const signedLeaves: Leaf[] = []
  for await (const leaf of journal.between(journal.revision, journal.revision)) signedLeaves.push(leaf)
  return areEqual(signedLeaves, observed)
}

async function endTree(journal: Journal, reason: string): Promise<never> {
  await journal.end(reason)
  throw treeEndedError(reason)
}

export function treeEndedError(reason: string): SkeinError {
  return new SkeinError(
    failure('history-changed', `the notary cannot record more changes, because the tree has ended: ${reason}`),
  )
}

/** Signs changes in batches (group commit), so a busy space does not wait for an fsync per change. */
function createWriter(
  { journal, clock, onSigned, onDiskFull, signal }: FollowOptions,
  watched: Watch,
): { add(leaves: readonly Leaf[]): Promise<void>; failed(): unknown; idle(): Promise<void> } {
  let waiting: Leaf[] = []
  let writing: Promise<void> = Promise.resolve()
  let isWriting = false
  let failed: unknown

  /** Appends leaves to the Merkle tree and signs it, retrying while the disk is full. */
  const addAll = async (leaves: readonly Leaf[]): Promise<void> => {
    for (let isFull = false; ;) {
      const error = await journal
        .add(leaves)
        .catch((thrown: unknown) => thrown ?? new Error('the notary could not write its tree to disk'))
      if (isFull !== isDiskFull(error)) onDiskFull((isFull = !isFull))
      if (error === undefined) return
      if (!isFull) throw error
      if (signal.aborted) return
      await new Promise<void>((resolve) => void clock.setTimer(DISK_RETRY_MS, resolve))
    }
  }
  const write = async (): Promise<void> => {
    try {
      while (waiting.length > 0 && !signal.aborted) {
        const batch = waiting
        waiting = []
        await addAll(batch)
        onSigned()
      }
    } catch (error) {
      failed = error
      watched.close()
    } finally {
      // No `await` may come between finding the `waiting` queue empty and clearing `isWriting`, or a new change could
      // stay unsigned.
      isWriting = false
    }
  }
  return {
    async add(leaves) {
      for (const leaf of leaves) waiting.push(leaf)
      if (!isWriting) {
        isWriting = true
        writing = write()
      }
      if (waiting.length > MAX_UNSIGNED) await writing
    },
    failed: () => failed,
    idle: async () => writing,
  }
}

function isDiskFull(error: unknown): boolean {
  return error instanceof SkeinError && error.code === 'disk-full'
}
