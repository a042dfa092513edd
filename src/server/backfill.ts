/**
 * Keeps a server that has joined unready until the cluster's data has its wanted replicas. A platform takes readiness as
 * permission to discard the next disk. The new replicas need not be on this server, so all data counts.
 *
 * The backfill happens once, and a file records its end: otherwise any later repair would make every server unready.
 */
import { createSaver } from '../cluster/member/index.ts'
import type { Blocker } from '../cluster/placement/index.ts'
import { equalBytes, groupBy, ok, utf8, type MemberId } from '../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Tasks } from '../platform/tasks/index.ts'
import type { World } from '../platform/world/index.ts'
import { nextBackfill, type BackfillState, type Pending } from './backfill-state.ts'

const FILE = 'backfilled'
const MAX_FILE_BYTES = 64
const EVERY_MS = 1_000
const MAX_NAMES = 5

const REMEDIES: Readonly<Record<Blocker | 'waiting', string>> = {
  'no-quorum':
    'there is no quorum. Start the servers that are down. If their disks are lost, see "Quorum lost" in the troubleshooting guide',
  'no-source':
    'no reachable server has all the data. Start the servers that are down. If their disks are lost, restore a backup',
  'no-target': 'no server can take a replica. Start the servers that are down, free disk space, or add a server',
  waiting: 'no move has started. Check the free disk space, and run skein doctor',
}

/** A slow copy looks like a failing one, and a release would let the platform discard its source. So it is only reported. */
const STALLED_MS = 120_000
const STALLED =
  `No replica has completed for ${STALLED_MS / 60_000} minutes. Unless they are large, check the disks and logs of the new servers, ` +
  'replace one that cannot write, and run skein doctor to find alarms'

export type Backfill = {
  /** Why the server is not ready, if its backfill is the reason. */
  readonly problem: () => string | undefined
  /** Calls back once the data directory is no longer written. */
  readonly close: (done: () => void) => void
}

type BackfillContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'diagnostics' | 'endOfTurn'>
  readonly tasks: Tasks
  readonly self: MemberId
  readonly dataDirectory: string
  readonly electionTimeoutMs: number
  /** Undefined until this server knows the current members and spaces. */
  readonly risks: () => readonly Pending[] | undefined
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
    const progress = `copying replicas: waiting for ${describe(state.pending)}`
    return state.sinceMs === reportedStallMs ? `${progress}. ${STALLED}` : progress
  }

  const reportStall = (): void => {
    if (state.type !== 'holding' || state.sinceMs === reportedStallMs) return
    if (clock.monotonicMs() - state.sinceMs < STALLED_MS) return
    reportedStallMs = state.sinceMs
    context.warn(`this server is still ${reason()}`)
  }

  const advance = (): void => {
    if (state.type === 'finished') return
    const risks = context.risks()
    const before = state
    if (risks !== undefined) state = nextBackfill(state, risks, clock.monotonicMs(), context.electionTimeoutMs)
    else if (state.type === 'holding') state = { ...state, sinceMs: clock.monotonicMs() }
    reportStall()
    if (state.type !== 'released' || before.type === 'released') return
    for (const [repair, stuck] of groupBy(state.pending, (one) => one.repair))
      if (repair !== 'complete' && repair !== 'copying')
        context.warn(`this server is ready, but cannot restore the replicas of ${describe(stuck)}: ${REMEDIES[repair]}`)
  }

  const step = (ended: StepDone): void => {
    advance()
    if (state.type !== 'finished') return context.pollJoining(() => ended(ok()))
    diagnostics.log('info', 'backfilled')
    return saver.request((saved) => ended(saved, UNTIL_WOKEN))
  }

  const task = context.tasks.begin({ name: 'backfill', everyMs: EVERY_MS, step })
  // A file that cannot be read only costs another check.
  disk.readWhole(path, MAX_FILE_BYTES, (read) => {
    if (!read.ok || !equalBytes(read.value, content)) return
    state = { type: 'finished' }
    task.end()
  })

  return {
    problem() {
      const before = state
      advance()
      if (state.type === 'finished' && before !== state) context.world.endOfTurn(task.wake)
      return reason()
    },
    close(done) {
      task.end()
      saver.whenIdle(done)
    },
  }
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
