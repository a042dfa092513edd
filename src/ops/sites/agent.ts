/**
 * One end of a link. The agent follows its replica's log all the time, and visits the carrier periodically: it reads,
 * imports, then writes. Each step runs even if another fails, so an unreachable cluster or carrier stops only its part.
 */
import { messageOf, SkeinError } from '../../platform/base/index.ts'
import type { Bundle, BundleReport } from '../../protocol/wire/index.ts'
import { covers } from '../../replication/crdt/index.ts'
import { createCarrierReader, type Refusal } from './carrier-reader.ts'
import { createCarrierWriter } from './carrier-writer.ts'
import { tuningOf, type AgentContext } from './context.ts'
import { openInbox } from './inbox.ts'
import { openOutbox, type Outbox } from './outbox.ts'
import { awaitVector, connectReplica, type ReplicaConnection } from './replica-stream.ts'

const MAX_REFUSALS_SHOWN = 5

/** Times are Unix milliseconds. The totals count since the agent started. */
export type LinkStatus = {
  readonly heardMs: number | undefined
  readonly unacknowledged: { readonly bundles: number; readonly bytes: number; readonly oldestMs: number | undefined }
  /** Since when the agent cannot read its own site's changes. `oldestMs` assumes that one was made right then. */
  readonly unreadSinceMs: number | undefined
  /** Received bundles that wait for earlier ones. */
  readonly waiting: number
  /** The number of refused files that are still at the carrier, and the first few. */
  readonly refusedFiles: number
  readonly refusals: readonly Refusal[]
  readonly refusedTotal: number
  readonly snapshotsTotal: number
  /** What failed in the last visit. */
  readonly errors: readonly string[]
}

export interface Agent {
  /** Visits the carrier once, and resolves with the errors of the steps that failed. */
  visit(): Promise<readonly unknown[]>
  /** Follows the log and visits the carrier until `close`. Rejects on a bug or a fatal error. */
  run(afterVisit: () => Promise<void>): Promise<void>
  /** Spools everything again, whatever the other site has acknowledged. */
  resendAll(): Promise<void>
  status(): LinkStatus
  close(): void
}

export async function openAgent(context: AgentContext): Promise<Agent> {
  const { world, log, everyMs } = context
  let refusedTotal = 0
  /** Whether a report that arrived in this visit says that the other site's spool is empty. */
  let isPeerDrained = false
  let errors: readonly string[] = []
  const onRefused = (name: string, reason: string): void => {
    refusedTotal++
    log(`refused ${name}: ${reason}`)
  }
  const replica = connectReplica(context)
  const outbox = await openOutbox(context)
  const inbox = await openInbox(context, replica, onRefused)
  const reader = createCarrierReader(context, onRefused)
  const writer = createCarrierWriter(context, outbox)
  const loops = createLoops(world)

  const onBundle = async ({ report, payload }: Bundle): Promise<void> => {
    if (payload !== undefined) {
      await inbox.add(payload)
      writer.acknowledge()
    }
    if (report.tick > outbox.ledger.seen) isPeerDrained = report.isDrained
    await outbox.onReport(report)
  }
  const received = async (): Promise<Pick<BundleReport, 'have' | 'held'>> => ({
    have: await vectorToReport(context, replica, outbox),
    held: inbox.waitingRanges(),
  })
  const steps: readonly (() => Promise<void>)[] = [
    () => reader.read(onBundle),
    () => inbox.importReady(isPeerDrained),
    () => boundSpool(context, outbox),
    () => outbox.catchUp(),
    () => outbox.flush(),
    () => writer.write(received),
  ]
  const visit: Agent['visit'] = async () => {
    const stepErrors: unknown[] = []
    isPeerDrained = false
    for (const step of steps)
      if (!loops.isClosed()) await step().catch((error: unknown) => stepErrors.push(rethrowIfBug(error)))
    if (loops.isClosed()) return stepErrors
    const messages = Array.from(new Set(stepErrors.map(messageOf)))
    for (const line of messages) if (!errors.includes(line)) log(line)
    errors = messages
    return stepErrors
  }

  return {
    visit,
    async run(afterVisit) {
      // The next visit reports why following the log fails.
      const follow = loops.every(tuningOf(context).pollMs, () => outbox.catchUp().catch(rethrowIfBug))
      let fatal: unknown
      const visits = loops.every(everyMs, async () => {
        fatal = (await visit()).find((error) => context.isFatal?.(error) === true)
        await afterVisit().catch(rethrowIfBug)
        if (fatal !== undefined) loops.close()
      })
      await Promise.all([follow, visits])
      await outbox.flush()
      if (fatal !== undefined) throw fatal
    },
    async resendAll() {
      await outbox.startOver()
      await outbox.catchUp()
    },
    status() {
      const bundles = outbox.bundles()
      const bytes = bundles.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
      const refused = reader.refused()
      const unreadSinceMs = outbox.unreadSinceMs()
      return {
        heardMs: outbox.ledger.seen === 0 ? undefined : outbox.ledger.heardMs,
        unacknowledged: { bundles: bundles.length, bytes, oldestMs: outbox.oldestMs() ?? unreadSinceMs },
        unreadSinceMs,
        waiting: inbox.size(),
        refusedFiles: refused.length,
        refusals: refused.slice(0, MAX_REFUSALS_SHOWN),
        refusedTotal,
        snapshotsTotal: outbox.snapshots(),
        errors,
      }
    },
    close() {
      loops.close()
      outbox.close()
      replica.close()
    },
  }
}

/** Returns an error of the cluster, the carrier or the file system, and rethrows a bug. */
function rethrowIfBug(error: unknown): unknown {
  if (error instanceof SkeinError || (error instanceof Error && 'syscall' in error)) return error
  throw error
}

/** The version vector for the next report. While the cluster is unreachable, the spool goes out with the last one. */
async function vectorToReport(
  context: AgentContext,
  replica: ReplicaConnection,
  { ledger }: Outbox,
): Promise<BundleReport['have']> {
  const read = replica.use(async (stream, vector) => {
    if (covers(vector, ledger.reported)) return vector
    // To the other site, a lagging replica would look like data loss, which can cost a snapshot.
    context.log('the replica lacks writes that this site has reported: waiting for it to catch up')
    return awaitVector(context, stream, ledger.reported, tuningOf(context).timeoutMs)
  })
  ledger.reported = await read.catch((error: unknown) => {
    rethrowIfBug(error)
    return ledger.reported
  })
  return ledger.reported
}

/**
 * In a long blackout the deltas can outgrow the space, and a snapshot is then the cheaper way to catch up. On a one-way
 * link, which acknowledges nothing, each visit may add a file for ever.
 */
async function boundSpool(context: AgentContext, outbox: Outbox): Promise<void> {
  const { spoolBytes, spoolFiles } = tuningOf(context)
  const deltas = outbox.bundles().filter(({ type }) => type === 'delta')
  const bytes = deltas.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  if (deltas.length >= spoolFiles || (bytes > spoolBytes && bytes > (await context.spaceBytes())))
    await outbox.startOver()
}

type Loops = {
  /** Starts `task` every `periodMs`, or as soon as its last run completes, until `close`. */
  readonly every: (periodMs: number, task: () => Promise<unknown>) => Promise<void>
  readonly isClosed: () => boolean
  readonly close: () => void
}

function createLoops({ clock }: AgentContext['world']): Loops {
  const sleepers = new Set<() => void>()
  let isClosed = false
  const pause = (ms: number): Promise<void> =>
    new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        sleepers.delete(wake)
        resolve()
      }
      const timer = clock.setTimer(ms, wake)
      sleepers.add(wake)
    })
  return {
    async every(periodMs, task) {
      for (let dueMs = clock.monotonicMs(); ;) {
        if (!isClosed) await pause(Math.max(0, dueMs - clock.monotonicMs()))
        if (isClosed) return
        dueMs = clock.monotonicMs() + periodMs
        await task()
      }
    },
    isClosed: () => isClosed,
    close() {
      isClosed = true
      for (const wake of Array.from(sleepers)) wake()
    },
  }
}
