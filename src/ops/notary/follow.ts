/**
 * Watches a space and appends its changes to the Merkle tree.
 *
 * A watch cannot detect that the space was rewritten while it was disconnected. So this one does not fail over, and on
 * each connection the notary audits the space before it signs anything.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client, Watch } from '../../client/index.ts'
import type { Clock } from '../../platform/world/index.ts'
import { audit } from './audit.ts'
import { revisionNow } from './revisions.ts'
import type { Journal } from './tree-store.ts'
import { leafOf, type ObservedLeaf } from './leaves.ts'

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

/**
 * Signs the space's changes until `signal` aborts. Rejects with `history-changed` once the log is closed because the
 * history diverged, or with a client or disk error. After `connection-lost` or `wrong-cluster`, retry with a new
 * client: the cluster may have been restored intact.
 */
export async function follow(options: FollowOptions): Promise<void> {
  const { client, journal, signal } = options
  const { revision: last, note } = journal
  if (note.ended !== undefined) throw treeEndedError(note.ended)
  const currentRevision = await revisionNow(client)
  if (currentRevision < last)
    return endTree(journal, `revision ${last} was signed, and now the space has only revision ${currentRevision}`)
  const watched = client.watch({ prefix: '', startRevision: Math.max(last + 1, note.first), signal })
  watched.disableFailover()
  const writer = createWriter(options, watched)
  try {
    // The watch comes first: if the server is replaced during the audit or after it, the watch fails.
    await watched.started
    if (last > 0) await requireUnchanged(options)
    for await (const { events } of watched) await writer.add(events.map(leafOf))
  } catch (error) {
    if (writer.failed() !== undefined) throw writer.failed()
    if (signal.aborted) return
    if (error instanceof SkeinError && error.code === 'compacted') return await endTree(journal, gapAfter(journal))
    throw error
  } finally {
    watched.close()
    await writer.idle()
  }
  if (writer.failed() !== undefined) throw writer.failed()
}

const gapAfter = ({ revision }: Journal): string =>
  `changes after revision ${revision} were compacted before the notary saw them`

async function requireUnchanged({ client, journal, signal }: FollowOptions): Promise<void> {
  const { differences, hasGap } = await audit(client, journal, signal)
  const [first] = differences
  if (first !== undefined) await endTree(journal, `revision ${first.revision} of the space is not as it was signed`)
  if (hasGap) await endTree(journal, gapAfter(journal))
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
): { add(leaves: readonly ObservedLeaf[]): Promise<void>; failed(): unknown; idle(): Promise<void> } {
  let waiting: ObservedLeaf[] = []
  let writing: Promise<void> = Promise.resolve()
  let isWriting = false
  let failed: unknown

  /** Appends leaves to the Merkle tree and signs it, retrying while the disk is full. */
  const addAll = async (leaves: readonly ObservedLeaf[]): Promise<void> => {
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
