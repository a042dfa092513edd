/**
 * Keeps a server that has joined unready until the cluster's data has its wanted replicas. A platform takes readiness as
 * permission to discard the next disk. The new replicas need not be on this server, so all data counts.
 *
 * The backfill happens once, and a file records its end: otherwise any later repair would make every server unready.
 */
import { createSaver } from '../cluster/member/index.ts'
import type { Blocker } from '../cluster/placement/index.ts'
import { equalBytes, groupBy, ok, utf8, type Done, type MemberId } from '../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Tasks } from '../platform/tasks/index.ts'
import type { World } from '../platform/world/index.ts'
import { hasCopied, nextBackfill, type BackfillState, type Pending, type Phase } from './backfill-state.ts'

const FILE = 'backfilled'
const MAX_FILE_BYTES = 64
const EVERY_MS = 1_000
const MAX_NAMES = 5

const REMEDIES: Readonly<Record<Blocker | 'waiting' | 'no-margin', string>> = {
  'no-quorum':
    'there is no quorum. Start the servers that are down. If their disks are lost, see "Quorum lost" in the troubleshooting guide',
  'no-source':
    'no reachable server has all the data. Start the servers that are down. If their disks are lost, restore a backup',
  'no-target': 'no server can take a replica. Start the servers that are down, free disk space, or add a server',
  'no-margin':
    'no further server may stop. Start the servers that are down, or remove each that is gone for good with skein member remove NAME --disk-lost',
  waiting: 'no move has started. Check the free disk space, and run skein doctor',
}

/** A slow copy looks like a failing one, and a release would let the platform discard its source. So it is only reported. */
const STALLED_MS = 120_000
const REPORTED_AFTER_MS: Readonly<Record<Phase, number>> = { copying: STALLED_MS, stuck: 10_000, sourceless: Infinity }
const STALLED =
  `No replica has completed for ${STALLED_MS / 60_000} minutes. Unless they are large, check the disks and logs of the new servers, ` +
  'replace one that cannot write, and run skein doctor to find alarms'

export type Backfill = {
  /** Why the server is not ready, if its backfill is the reason. */
  readonly problem: () => string | undefined
  /** Whether a newcomer has nothing left to copy. Call it after a read barrier. */
  readonly hasCopied: () => boolean
  /** Ends the backfill for good, at an operator's word. */
  readonly release: (done: Done<void>) => void
  /** Calls back once the data directory is no longer written. */
  readonly close: (done: () => void) => void
}

type BackfillContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'diagnostics' | 'endOfTurn'>
  readonly tasks: Tasks
  readonly self: MemberId
  readonly dataDirectory: string
  readonly electionTimeoutMs: number
  readonly name: string
  /** Whether this server knows the current members and spaces, and can receive replicas. */
  readonly isCurrent: () => boolean
  readonly risks: () => readonly Pending[]
  readonly hasVote: () => boolean
  readonly announce: (isRunning: boolean) => void
  readonly downNames: () => readonly string[]
  readonly pollJoining: (done: () => void) => void
  readonly warn: (message: string) => void
}

export function startBackfill(context: BackfillContext): Backfill {
  const { clock, disk, diagnostics } = context.world
  const path = `${context.dataDirectory}/${FILE}`
  // A directory may be used again by another member.
  const content = utf8(`${context.self.toString(16)}\n`)
  let state: BackfillState = { type: 'starting' }
  const saver = createSaver((done) => disk.replace(path, [content], done))
  /** When the last reported stall began. */
  let reportedStallMs: number | undefined

  const reason = (): string | undefined => {
    if (state.type !== 'holding') return undefined
    const missing = state.pending.filter(({ repair }) => repair !== 'no-vote')
    if (missing.length === 0) return 'joining: it has no vote yet'
    const progress = `copying replicas: waiting for ${describe(missing)}`
    if (state.sinceMs !== reportedStallMs) return progress
    const causes = state.phase === 'copying' ? [STALLED] : remediesFor(missing).map((remedy) => `It ${remedy}`)
    const down = context.downNames()
    if (down.length > 0) causes.push(`Down: ${down.slice(0, MAX_NAMES).join(', ')}`)
    const release = `To continue at the risk of losing that data: skein member release ${context.name}`
    return [progress, ...causes, release].join('. ')
  }

  const reportStall = (): void => {
    if (state.type !== 'holding' || state.sinceMs === reportedStallMs) return
    if (clock.monotonicMs() - state.sinceMs < REPORTED_AFTER_MS[state.phase]) return
    reportedStallMs = state.sinceMs
    context.warn(`this server is still ${reason()}`)
  }

  const advance = (): void => {
    if (state.type === 'finished') return
    const risks = context.isCurrent() ? context.risks() : undefined
    const before = state
    if (risks !== undefined) state = nextBackfill(state, risks, clock.monotonicMs(), context.electionTimeoutMs)
    else if (state.type === 'holding') state = { ...state, sinceMs: clock.monotonicMs() }
    reportStall()
    if (state.type !== 'released' || before.type === 'released') return
    for (const remedy of remediesFor(state.pending)) context.warn(`this server is ready, but ${remedy}`)
  }

  // A server that only restarts, or has nothing to wait for, must not disturb placement.
  const isNew = !context.hasVote()
  const announce = (): void => context.announce(state.type === 'holding' || (state.type === 'starting' && isNew))
  const finish = (): void => {
    state = { type: 'finished' }
    announce()
    task.end()
  }

  const step = (ended: StepDone): void => {
    advance()
    announce()
    if (state.type !== 'finished') return context.pollJoining(() => ended(ok()))
    diagnostics.log('info', 'backfilled')
    return saver.request((saved) => ended(saved, UNTIL_WOKEN))
  }

  const task = context.tasks.begin({ name: 'backfill', everyMs: EVERY_MS, step })
  announce()
  // A file that cannot be read only costs another check.
  disk.readWhole(path, MAX_FILE_BYTES, (read) => {
    if (!read.ok || !equalBytes(read.value, content)) return
    finish()
  })

  return {
    problem() {
      const before = state
      advance()
      if (state.type === 'finished' && before !== state) context.world.endOfTurn(task.wake)
      return reason()
    },
    hasCopied: () => state.type === 'finished' || hasCopied(context.risks()),
    release(done) {
      const problem = reason()
      saver.request((saved) => {
        if (!saved.ok) return done(saved)
        if (problem !== undefined) diagnostics.log('warn', 'backfill-released', { message: problem })
        finish()
        return done(saved)
      })
    },
    close(done) {
      task.end()
      saver.whenIdle(done)
    },
  }
}

function remediesFor(pending: readonly Pending[]): string[] {
  return Array.from(groupBy(pending, ({ repair }) => repair)).flatMap(([repair, stuck]) =>
    repair === 'complete' || repair === 'copying' || repair === 'no-vote'
      ? []
      : [`cannot restore the replicas of ${describe(stuck)}: ${REMEDIES[repair]}`],
  )
}

function describe(pending: readonly Pending[]): string {
  const spaces = pending.filter(({ kind }) => kind !== 'blobs').map(({ name }) => name)
  const groups = pending.filter(({ kind }) => kind === 'blobs')
  const parts = spaces.slice(0, MAX_NAMES)
  if (spaces.length > MAX_NAMES) parts.push(`${spaces.length - MAX_NAMES} more spaces`)
  if (groups[0] !== undefined)
    parts.push(`${groups[0].name}${groups.length > 1 ? ` in ${groups.length} placement groups` : ''}`)
  return parts.join(', ')
}
